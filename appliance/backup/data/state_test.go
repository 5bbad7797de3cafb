package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/backup/statedir"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

type noServices struct{}

func (noServices) Freeze(context.Context, string) error         { return nil }
func (noServices) Stop(context.Context, string, []string) error { return nil }
func (noServices) Release() error                               { return nil }

// stateSite is a site whose host c1 has a directory with files of every kind, and an empty one.
type stateSite struct {
	*site
	till, spare string
}

func newStateSite(t *testing.T) *stateSite {
	s := &stateSite{site: newRealSite(t, newRealTarget(t))}
	dir := t.TempDir()
	s.till = filepath.Join(dir, "till")
	s.spare = filepath.Join(dir, "spare")
	at := func(name string) string { return filepath.Join(s.till, name) }
	s.check(os.MkdirAll(at("a/empty"), 0o750), os.WriteFile(at("a.db"), []byte("sales"), 0o640),
		os.WriteFile(at("a/\xff%\n"+strings.Repeat("n", 200)), nil, 0o600), os.Link(at("a.db"), at("a/link")),
		os.WriteFile(at("holes"), []byte("start"), 0o600), os.Truncate(at("holes"), 5<<20),
		os.Symlink("/etc", at("out")),
		unix.Mkfifo(at("pipe"), 0o620), unix.Setxattr(at("a.db"), "user.key", []byte("\x00\xff"), 0),
		unix.Chmod(at("a"), 0o2750))
	if os.Geteuid() == 0 {
		s.check(os.Chown(at("holes"), 3_000_000, 7), os.Chown(s.till, 2000, 2000), unix.Chmod(at("holes"), 0o4700))
	}
	h := statedir.Host{Paths: []string{s.spare, s.till}}
	h.Run = func(ctx context.Context, in io.Reader, out io.Writer) error {
		return statedir.Serve(ctx, noServices{}, in, out)
	}
	s.declare(h)
	connection := &transferHost{t: t, m: s.Manager}
	agent := &Agent{Site: connection, Directories: h, Connect: func() (Transfers, error) { return connection, nil }}
	var running sync.WaitGroup
	running.Go(func() { agent.Run(t.Context()) })
	t.Cleanup(running.Wait)
	s.enable(&spec.SiteConfig{})
	if failure := s.lastFailure(); failure != "" {
		t.Fatal(failure)
	}
	return s
}

func (s *stateSite) check(failures ...error) {
	s.t.Helper()
	if err := errors.Join(failures...); err != nil {
		s.t.Fatal(err)
	}
}

func (s *stateSite) declare(h statedir.Host) {
	var report api.Report
	s.check(h.Report(s.t.Context(), &report))
	host := &api.Host{ID: "id-1", Name: "c1"}
	host.Supports = report.Supports
	s.update(func(tx *store.Tx) { store.Hosts().Put(tx, host) })
}

// describe returns everything about a tree that a restore must keep.
func (s *stateSite) describe(dir string) string {
	var lines []string
	s.check(filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		var content []byte
		if info.Mode().IsRegular() {
			content = must(os.ReadFile(path))
		}
		stat := info.Sys().(*syscall.Stat_t)
		value := make([]byte, 8)
		target, _ := os.Readlink(path)
		n, _ := unix.Lgetxattr(path, "user.key", value)
		lines = append(lines, fmt.Sprintf("%q %v %d:%d %d %v %s %q %q", strings.TrimPrefix(path, dir), info.Mode(),
			stat.Uid, stat.Gid, stat.Nlink, info.ModTime(), images.DigestOf(content), target, value[:max(n, 0)]))
		return nil
	}))
	return strings.Join(lines, "\n")
}

func (s *stateSite) has(dir, want string) {
	s.t.Helper()
	if got := s.describe(dir); got != want {
		s.t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// reinstall replaces the directory with one to which its service has written.
func (s *stateSite) reinstall() {
	s.check(os.RemoveAll(s.till), os.Mkdir(s.till, 0o700), os.WriteFile(s.till+"/a.db", []byte("blank"), 0o600))
}

func TestStateReturnsToNewDisk(t *testing.T) {
	s := newStateSite(t)
	want := s.describe(s.till)
	item := s.newestBackup("c1" + s.till).Item
	s.reinstall()
	if _, job := s.restore(api.DataRestoreRequest{All: true}); job.State != api.Done || len(job.Notes) != 1 {
		t.Fatalf("%+v", job)
	}
	s.has(s.till, want)
	if kept := must(filepath.Glob(s.till + ".replaced-*/a.db")); len(kept) != 1 {
		t.Errorf("the replaced files are %q", kept)
	}

	s.check(os.WriteFile(s.till+"/new", nil, 0o600))
	want = s.describe(s.till)
	s.restore(api.DataRestoreRequest{All: true})
	s.has(s.till, want)
	s.runAgain()
	if b := s.newestBackup("c1" + s.till); b.Item != item || s.lastFailure() != "" {
		t.Errorf("the backups of %s do not continue with %+v: %s", item, b, s.lastFailure())
	}
}

func TestBackupOfNewDiskDoesNotHideLoss(t *testing.T) {
	s := newStateSite(t)
	want := s.describe(s.till)
	s.reinstall()
	s.runAgain()
	if !strings.Contains(s.lastFailure(), "restore --all") {
		t.Errorf("the run reports %q", s.lastFailure())
	}
	s.restore(api.DataRestoreRequest{All: true})
	s.has(s.till, want)
}

func TestDirectoryThatIsNotRestoredBecomesNewItem(t *testing.T) {
	s := newStateSite(t)
	old := s.describe(s.till)
	former := s.newestBackup("c1" + s.till)
	s.reinstall()
	id := fmt.Append(nil, time.Now().Add(-restoreWindow).Unix(), "-0123456789abcdef")
	s.check(unix.Setxattr(s.till, "user.roost.item", id, 0))
	if os.Geteuid() == 0 {
		s.check(unix.Setxattr(s.till, "trusted.roost.item", id, 0))
	}
	fresh := s.describe(s.till)
	s.runAgain()
	if s.lastFailure() != "" {
		t.Error(s.lastFailure())
	}
	s.restore(api.DataRestoreRequest{All: true})
	s.has(s.till, fresh)
	s.restore(api.DataRestoreRequest{Backup: former.ID, Name: former.Name, Replace: true})
	s.restore(api.DataRestoreRequest{All: true})
	s.has(s.till, old)
}

func TestRestoreOneDirectory(t *testing.T) {
	s := newStateSite(t)
	want := s.describe(s.till)
	name := "c1" + s.till
	s.check(os.Remove(s.till + "/a.db"))
	for to, want := range map[string]string{name: "is not empty", "c1/etc": "no host", "c2" + s.till: "no host"} {
		if _, job := s.restore(api.DataRestoreRequest{Backup: name, Name: to}); !strings.Contains(reason(&job), want) {
			t.Errorf("%s: %+v", to, job)
		}
	}
	s.restore(api.DataRestoreRequest{Backup: name, Name: "c1" + s.spare})
	s.has(s.spare, want)
	s.restore(api.DataRestoreRequest{Backup: "state/" + name, Replace: true})
	s.has(s.till, want)
	s.runAgain()
	if s.lastFailure() != "" {
		t.Error(s.lastFailure())
	}

	s.declare(statedir.Host{Paths: []string{s.spare}}) // as with a release that does not save directories
	_, job := s.restore(api.DataRestoreRequest{All: true})
	if len(job.Missing) != 1 || job.Missing[0].Item != "state/"+name {
		t.Errorf("%+v", job)
	}
}

func TestDataOnVolumeIsNoDirectory(t *testing.T) {
	h := statedir.Host{Paths: []string{"/var/lib/cache", "/var/lib/db"}}
	for _, name := range []string{"cache", "db"} {
		h.Groups = append(h.Groups, images.Service{Name: name, Data: images.ServiceData{Path: "/var/lib/" + name}})
	}
	var report api.Report
	_ = h.Report(t.Context(), &report)
	site := &spec.SiteConfig{Services: map[string]spec.Service{"cache": {}, "db": {Volume: "1GiB"}}}
	var host api.Host
	host.Supports = report.Supports
	if got := directoriesOf(&host, site); !slices.Equal(got, h.Paths[:1]) {
		t.Errorf("got %q", got)
	}
}
