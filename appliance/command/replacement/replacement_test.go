package replacement

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/command/ledger"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

func TestSwappedBackups(t *testing.T) {
	key, _ := certificate.NewKey()
	oldKey, _ := certificate.NewKey()
	root, _ := trust.NewRoot("shop", key, time.Now())
	other, _ := trust.NewRoot("shop", oldKey, time.Now())
	chain, _ := root.Intermediate(oldKey.Public(), "old", time.Now())
	retired, err := trust.OpenAuthority([]byte(chain+root.RootPEM()), oldKey)
	write := func(by *trust.Authority, hosts, days int) []byte {
		var out bytes.Buffer
		m := &backup.Manifest{Time: time.Now().AddDate(0, 0, -days), Controllers: []string{"https://shop.example"}}
		if hosts > 0 {
			m.Origin, _ = json.Marshal(backup.Origin{Hosts: hosts, Config: &spec.Config{}, Release: &api.Release{}})
		}
		empty := func(io.Writer, *backup.Manifest) error { return nil }
		if err := errors.Join(err, backup.Write(&out, m, by, nil, empty)); err != nil || json.Valid(m.Origin) {
			t.Fatalf("cannot write an encrypted origin: %v", err)
		}
		return out.Bytes()
	}
	for want, content := range map[string][]byte{
		"no backups of data":   write(root, 1, 0),
		"(30 days ago)":        write(root, 1, 30),
		"another site":         write(other, 1, 0),
		"a retired controller": write(retired, 1, 0),
		"it has 2 hosts":       write(root, 2, 0),
		"pxe serve --restore":  write(root, 0, 0),
		"truncated":            write(root, 1, 0)[:500],
		"damaged":              bytes.Replace(write(root, 1, 0), []byte("shop.example"), []byte("evil.example"), 1),
	} {
		r := &Replacement{rootKey: key, grants: &ledger.Grants{}}
		r.Root = root
		r.site = &ledger.Site{Admission: &api.Admission{Retired: []images.Digest{retired.Fingerprint()}}}
		err := r.openBackup(content)
		got := fmt.Sprint(err)
		if err == nil {
			got = r.describeBackup()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestStepsOfASpare(t *testing.T) {
	s := &spareState{config: &spec.Config{}, placement: &api.Placement{Generation: 7}, awaitsData: true}
	for i, step := range []struct {
		change func()
		want   string
	}{
		{func() {}, stepRestore},
		{func() { s.config.Ceph = &spec.Ceph{} }, "waiting for ceph"},
		{func() { s.host.Monitor = &api.MonitorStatus{Exists: true} }, "waiting for ceph"},
		{func() { s.host.Monitor.Exists = false }, stepRebuild},
		{func() { s.placement.Rebuild = &api.Rebuild{} }, "waiting for the rebuild of Ceph"},
		{func() { s.placement = &api.Placement{Generation: 8} }, "waiting for ceph"}, // even without a monitor
		{func() { s.host.Components = []api.Component{{Name: "ceph", State: api.Ready}} }, stepRestore},
		{func() { s.host.Components[0] = api.Component{Name: "ceph", Step: "health", Serving: true} }, stepRestore},
		{func() { s.awaitsData = false }, ""},
	} {
		step.change()
		if s.next(7) != step.want {
			t.Errorf("step %d is %q, want %q", i, s.next(7), step.want)
		}
	}
}

// TestResumedRestore reports the outcome of a restore that an interrupted command has started, and repeats only one
// that has failed.
func TestResumedRestore(t *testing.T) {
	now := time.Now()
	all := &api.DataRestoreRequest{All: true}
	one := &api.DataRestoreRequest{}
	for name, test := range map[string]struct {
		job                 api.BackupJob
		awaitsData, follows bool
	}{
		"running":        {api.BackupJob{Restore: all, Started: now, State: api.Running}, true, true},
		"done":           {api.BackupJob{Restore: all, Started: now, State: api.Done}, false, true},
		"with a loss":    {api.BackupJob{Restore: all, Started: now, State: api.Failed, MissingCount: 1}, false, true},
		"with a failure": {api.BackupJob{Restore: all, Started: now, State: api.Failed, Failed: 1}, true, false},
		"canceled":       {api.BackupJob{Restore: all, Started: now, State: api.Failed, Error: "ended"}, false, false},
		"of the backup":  {api.BackupJob{Restore: all, Started: now.Add(-time.Hour), State: api.Done}, false, false},
		"of one item":    {api.BackupJob{Restore: one, Started: now, State: api.Done}, false, false},
	} {
		s := &spareState{since: now.Add(-time.Minute), awaitsData: test.awaitsData}
		if follows := s.lastRestore([]api.BackupJob{test.job}) != nil; follows != test.follows {
			t.Errorf("%s: it is followed: %v", name, follows)
		}
	}
}

func TestReplacementWithoutBackupsOfData(t *testing.T) {
	var out strings.Builder
	s := &spareState{config: &spec.Config{}}
	if err := s.reportUnsaved(&out); err != nil {
		t.Errorf("without workloads: %v", err)
	}
	s.config.OpenStack = &spec.OpenStack{}
	if err := s.reportUnsaved(&out); err == nil || !strings.Contains(out.String(), "did not come back") {
		t.Errorf("with VMs: %v, %q", err, out.String())
	}
}
