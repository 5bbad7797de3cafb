package spec

import (
	"strings"
	"testing"
	"time"
)

func TestIntervalOf(t *testing.T) {
	d := &DataBackup{Every: map[string]string{"claim": "2h", "claim/shop": "5m", "claim/shop/cache-*": "24h"}}
	for name, want := range map[string]time.Duration{
		"claim/shop/db": MinInterval, "claim/shop/cache-0": DailyInterval, "claim/shops/db": 2 * time.Hour, "vm/a": 0,
	} {
		if got := d.IntervalOf(name); got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}

func TestIntervalsAndLocksAreValidated(t *testing.T) {
	for want, d := range map[string]DataBackup{
		"want 5m to 24h for vm": {Every: map[string]string{"vm": "1m"}},
		`not "hourly"`:          {Every: map[string]string{"vm": "hourly"}},
		"the kinds are":         {Every: map[string]string{"web": "5m"}},
		"does not track":        {Every: map[string]string{"bucket/logs": "5m"}},
		"want 7 to 365":         {LockDays: 3650},
		"only an S3 bucket":     {LockDays: 30},
		"744 hours":             {Keep: &BackupRetention{Hourly: -1}},
	} {
		d.Directory = "/var/lib/roost/control/offsite"
		if err := d.validate(&BackupTarget{}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestHourlyAloneKeepsOlderBackups(t *testing.T) {
	d := &DataBackup{Keep: &BackupRetention{Hourly: 48}}
	if got := d.Retention(); got != (BackupRetention{48, 7, 4, 6}) {
		t.Errorf("got %+v", got)
	}
}
