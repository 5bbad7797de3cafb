package backup

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/backup/smb/smbtest"
	"roost/appliance/spec"
)

// mounted returns a directory on another file system than the store's.
func mounted(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/dev/shm", "roost")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.RemoveAll(dir) })
	return dir
}

func TestSharedDirectory(t *testing.T) {
	dir := mounted(t)
	testSharedFolder(t, &spec.BackupTarget{Directory: dir}, dir)
}

// testSharedFolder has site one prune a target, at dir, that also holds the files of others.
func testSharedFolder(t *testing.T, target *spec.BackupTarget, dir string) {
	k := keep(t)
	namesake := keep(t)
	k.target = target
	namesake.target = target
	early := day.AddDate(0, -1, 0)
	if status := namesake.round(t, early); status.TargetError != "" {
		t.Fatal(status.TargetError)
	}
	name := namesake.remoteName(early)
	theirs, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil {
		t.Fatal(err)
	}
	k.round(t, early) // at the same millisecond
	first := k.remoteName(early.Add(time.Millisecond))
	ours, err := os.ReadFile(filepath.Join(dir, first))
	if err != nil {
		t.Fatal(err)
	}
	others := map[string][]byte{
		"one-b-" + early.Format(stamp) + suffix:  newSite(t, "one-b").backup(t),
		"one-before-upgrade" + suffix:            ours,
		k.remoteName(early.Add(-time.Hour)):      []byte("no backup"),
		".one-b-" + early.Format(stamp) + ".tmp": []byte("being written"),
	}
	for name, content := range others {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	others[name] = theirs

	k.target = nil // one connection is enough
	k.fillRetention(t, day)
	for _, name := range fileNames(t, k.dir) {
		content, err := os.ReadFile(filepath.Join(k.dir, name))
		if err == nil && name != day.Format(stamp)+suffix && name != early.Format(stamp)+suffix {
			err = os.WriteFile(filepath.Join(dir, "one-"+name), content, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	k.target = target
	k.round(t, day)
	for name, want := range others {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s was changed or deleted: %v", name, err)
		}
	}
	names := fileNames(t, dir)
	if slices.Contains(names, first) || !slices.Contains(names, k.remoteName(day)) ||
		len(names) != hourly+daily+len(others) {
		t.Errorf("the target has %q\n%s", names, &k.log)
	}
}

// TestBackupsOfAnotherHistory has a target hold a full set of this site's backups with higher revisions, as a test of a
// restore leaves them. They stay, and do not displace the backups of the site that runs.
func TestBackupsOfAnotherHistory(t *testing.T) {
	drill := keep(t)
	dir := mounted(t)
	k := keep(t)
	k.config.Authority = drill.config.Authority
	drill.target = &spec.BackupTarget{Directory: dir}
	k.target = drill.target
	drill.change(t)
	drill.fillRetention(t, day)
	for n := range 3 {
		k.round(t, day.Add(time.Duration(n+1)*time.Hour))
	}
	if names := fileNames(t, dir); len(names) != hourly+daily+3 {
		t.Errorf("the target has %d files, want %d: %q", len(names), hourly+daily+3, names)
	}
}

// TestTargetChangesAfterRestart changes the password when the process has not sent a backup yet.
func TestTargetChangesAfterRestart(t *testing.T) {
	k := keep(t)
	share, _ := smbtest.Serve(t)
	k.target = &spec.BackupTarget{SMB: &share}
	k.round(t, day)
	k.sender.target = nil
	k.round(t, day)
	wrong := share
	wrong.Password = "mistyped"
	k.target = &spec.BackupTarget{SMB: &wrong}
	if status := k.round(t, day); !strings.Contains(status.TargetError, "cannot log in") {
		t.Errorf("%+v", status)
	}
}

// lossy is a folder that drops the last byte of each write.
type lossy struct{ directory }

type lossyFile struct{ folderFile }

func (l lossy) open(name string, flag int) (folderFile, error) {
	file, err := l.directory.open(name, flag)
	return lossyFile{file}, err
}

func (f lossyFile) Write(b []byte) (int, error) {
	_, err := f.folderFile.Write(b[:len(b)-1])
	return len(b), err
}

func TestDepositIsReadBack(t *testing.T) {
	k := keep(t)
	dir := t.TempDir()
	content := io.NewSectionReader(strings.NewReader("backup"), 0, 6)
	err := k.storeIn(lossy{directory(dir)}, day, content)
	if names := fileNames(t, dir); err == nil || !strings.Contains(err.Error(), "read back") || len(names) > 0 {
		t.Errorf("%v, and it left %q", err, names)
	}
	for range 2 { // the second attempt finds the file
		if err := k.storeIn(directory(dir), day, content); err != nil || len(fileNames(t, dir)) != 1 {
			t.Errorf("%v, with %q", err, fileNames(t, dir))
		}
	}
}

func TestDamagedCopyIsNotSent(t *testing.T) {
	k := keep(t)
	dir := mounted(t)
	k.copies(t)
	if err := os.Truncate(filepath.Join(k.dir, day.Format(stamp)+suffix), 100); err != nil {
		t.Fatal(err)
	}
	k.target = &spec.BackupTarget{Directory: dir}
	if status := k.round(t, day); status.Offsite != nil || status.TargetError == "" || len(fileNames(t, dir)) > 0 {
		t.Errorf("%+v", status)
	}
}

// TestHangingDirectory abandons a call that does not return, reports it, and sends again when it has returned.
func TestHangingDirectory(t *testing.T) {
	k := keep(t)
	dir := mounted(t)
	ctx, cancel := context.WithCancel(t.Context())
	resume := make(chan struct{})
	err := k.withDirectory(ctx, dir, &k.sender.copying, func(folder) error {
		cancel()
		<-resume
		return nil
	})
	if err == nil {
		t.Error("the abandoned call succeeded")
	}
	k.target = &spec.BackupTarget{Directory: dir}
	if status := k.round(t, day); !strings.Contains(status.TargetError, "still hangs") {
		t.Errorf("while it hangs: %+v", status)
	}
	close(resume)
	for k.sender.copying.Load() {
		time.Sleep(time.Millisecond)
	}
	if status := k.round(t, day.Add(sendRetry)); status.TargetError != "" || status.Offsite == nil {
		t.Errorf("afterwards: %+v", status)
	}
}
