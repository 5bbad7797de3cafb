package command

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestStatusAsksForBackupsOfData(t *testing.T) {
	bare := api.SiteServices{Services: []api.Service{{Name: "site"}}}
	ceph := api.SiteServices{Services: []api.Service{{Name: "ceph-data", Component: "ceph"}}}
	saved := api.BackupStatus{Data: &api.DataBackupSummary{}}
	for name, c := range map[string]struct {
		status api.SiteStatus
		asks   bool
	}{
		"no component": {api.SiteStatus{SiteServices: bare}, false},
		"no target":    {api.SiteStatus{SiteServices: ceph}, true},
		"a target":     {api.SiteStatus{SiteServices: ceph, Backup: saved}, false},
	} {
		var out strings.Builder
		printDataBackup(&out, &c.status)
		if strings.Contains(out.String(), "roost backup setup") != c.asks {
			t.Errorf("%s: got %q", name, &out)
		}
	}
}

func TestStatusShowsUnreachableControllers(t *testing.T) {
	var out strings.Builder
	err := printControllers(&out, &api.SiteStatus{Store: &api.StoreStatus{Active: "a", Members: []api.Member{
		{Host: "a", Name: "controller-0", State: api.Voter},
		{Host: "b", Name: "controller-1", State: api.Voter, UnreachableSince: time.Now()},
		{Host: "c", Name: "controller-2", State: api.Learner, UnreachableSince: time.Now(), Reason: "it lags"},
	}}})
	want := `controller-0 +active .* -\ncontroller-1 +voter .* unreachable\ncontroller-2 .* unreachable; it lags\n`
	if err != nil || !regexp.MustCompile(want).MatchString(out.String()) {
		t.Errorf("got %v and\n%s", err, &out)
	}
}

func TestOneHostIsNotAdvisedToGrow(t *testing.T) {
	services := []api.Service{
		{Title: "Site API", State: api.Up, StopsWithout: []string{"a"}, Remedy: "Approve 2 more controllers"},
		{Title: "Data in Ceph", State: api.Degraded, Remedy: "Replace the failed disks"},
	}
	dropGrowthAdvice(services)
	var out strings.Builder
	err := printServices(&out, &api.SiteServices{Services: services})
	if text := out.String(); err != nil || strings.Contains(text, "Approve") ||
		!strings.Contains(text, "stops without a") || !strings.Contains(text, "Replace the failed disks") {
		t.Errorf("got %v and\n%s", err, text)
	}
}
