package worker

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// startScript starts a shell script in place of backupd. It has read the configuration and one request.
func startScript(t *testing.T, script string) *Process {
	path := filepath.Join(t.TempDir(), "backupd")
	if err := os.WriteFile(path, []byte("#!/bin/sh\nread config; read request\n"+script), 0o700); err != nil {
		t.Fatal(err)
	}
	p, err := Start(t.Context(), path, Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p
}

func TestStalledProcessIsKilled(t *testing.T) {
	p := startScript(t, "read never")
	p.timeout = 50 * time.Millisecond
	if _, err := p.Call(Request{List: true}); !errors.Is(err, ErrStalled) {
		t.Error(err)
	}
}

func TestProgressIsNoResult(t *testing.T) {
	p := startScript(t, `echo '{"Progress": true}{"Progress": true}{"Error": "gone", "Crashed": true}'`)
	if response, err := p.Call(Request{List: true}); err == nil || err.Error() != "gone" || !response.Crashed {
		t.Errorf("%+v, %v", response, err)
	}
	if _, err := p.Call(Request{List: true}); !errors.Is(err, ErrStopped) {
		t.Errorf("after its exit: %v", err)
	}
}

func TestOnlyRequestsForCephWaitForItsUser(t *testing.T) {
	p := startScript(t, `echo {}; while read request; do echo {}; done`)
	down := errors.New("the monitors do not respond")
	attempts := 0
	p.prepareCeph = func() error {
		attempts++
		return down
	}
	for _, r := range []Request{
		{List: true}, {Save: &Item{Socket: "local"}}, {Send: &Transfer{}}, {Directory: &Directory{}}, {File: &Part{}},
		{Verify: "id"},
	} {
		if _, err := p.Call(r); err != nil {
			t.Errorf("%+v: %v", r, err)
		}
	}
	inCeph := []Request{
		{Images: "pool"}, {Describe: "pool/a"}, {Remove: "pool/a"}, {Snapshot: &Disk{}}, {Restore: &Restoration{}},
		{Compare: &Part{}}, {Sweep: &Sweep{}}, {Files: &Tree{}}, {Bucket: &Tree{}}, {Save: &Item{Disks: []Disk{{}}}},
	}
	for _, r := range inCeph {
		if _, err := p.Call(r); !errors.Is(err, down) {
			t.Errorf("%+v: %v", r, err)
		}
	}
	down = nil
	attempts = 0
	for _, r := range inCeph {
		if _, err := p.Call(r); err != nil || attempts != 1 {
			t.Errorf("after %d attempts: %v", attempts, err)
		}
	}
}
