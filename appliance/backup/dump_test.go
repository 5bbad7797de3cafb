package backup

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
)

// staleDumps has one dump, and cannot create another.
type staleDumps struct {
	path    string
	dump    api.CloudDump
	refresh func()
}

func (d *staleDumps) Refresh(context.Context) error {
	d.refresh()
	return errors.New("MariaDB is down")
}

func (d *staleDumps) Latest(context.Context) (*os.File, *api.CloudDump, error) {
	file, err := os.Open(d.path)
	return file, &d.dump, err
}

func TestDumpInBackup(t *testing.T) {
	k := keep(t)
	ctx := t.Context()
	secret := bytes.Repeat([]byte("a password "), 300_000)
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	dumps := &staleDumps{
		path: filepath.Join(t.TempDir(), "dump"), dump: api.CloudDump{Time: day, Series: "1", Size: int64(len(secret))},
		refresh: func() { k.Status(ctx) }, // it would wait forever for the mutex
	}
	check(os.WriteFile(dumps.path, secret, 0o600))
	k.config.Dumps = dumps
	check(k.Create(ctx, "hourly"))
	status, err := k.Status(ctx)
	check(err)
	if b := status.Backup; b.LastError != "" || b.OpenStackError != "MariaDB is down" || *b.OpenStack != dumps.dump {
		t.Errorf("the status is %+v", b)
	}
	copies, _ := k.Copies()
	file, err := os.ReadFile(copies[0].Path)
	check(err)
	b, err := Open(bytes.NewReader(file), int64(len(file)), k.config.Authority.Root())
	check(err)
	r, err := k.Dump(b, "")
	check(err)
	if got, _ := io.ReadAll(r); !bytes.Equal(got, secret) || bytes.Contains(file, secret[:11]) {
		t.Error("the dump is changed, or not encrypted")
	}
	if b.Schema != 1 || b.Level != plainLevel || *b.OpenStack != dumps.dump {
		t.Errorf("the manifest is %+v", b.Manifest)
	}
	_, err = k.Repair(ctx, "test") // reads store.age as earlier releases do, without regard to the dump
	check(err)

	k.full = errors.New("full")
	dumps.dump.Size = memoryLimit
	small, err := k.Fetch(ctx, "test")
	check(err)
	defer small.Close()
	b, err = openFile(Open, small, k.config.Authority.Root())
	check(err)
	if _, err := k.Dump(b, ""); !errors.Is(err, ErrNoDump) {
		t.Errorf("a backup in memory: %v", err)
	}
}

// lateDumps has no dump until it is refreshed without an error.
type lateDumps struct {
	path string
	err  error
}

func (d *lateDumps) Refresh(context.Context) error {
	if d.err != nil {
		return d.err
	}
	return os.WriteFile(d.path, []byte("dump"), 0o600)
}

func (d *lateDumps) Latest(context.Context) (*os.File, *api.CloudDump, error) {
	if file, err := os.Open(d.path); err == nil {
		return file, &api.CloudDump{Time: day, Size: 4}, nil
	}
	return nil, &api.CloudDump{}, nil
}

func TestBackupFollowsFirstDump(t *testing.T) {
	k := keep(t)
	dumps := &lateDumps{path: filepath.Join(t.TempDir(), "dump")}
	k.config.Dumps = dumps
	for _, step := range []struct {
		failure string
		copies  int
	}{{"no response", 1}, {"MariaDB is starting", 1}, {"", 2}, {"", 2}} {
		k.now = k.now.Add(time.Minute)
		dumps.err = nil
		if step.failure != "" {
			dumps.err = errors.New(step.failure)
		}
		n := k.copies(t)
		status, err := k.Status(t.Context())
		if err != nil || n != step.copies || status.Backup.OpenStackError != step.failure {
			t.Fatalf("%+v: %d backups, %+v, %v", step, n, status, err)
		}
	}
}
