package backupfile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/test/scenario"
)

const (
	testChunk = 512 << 10
	oddName   = "line\nbreak \"$(x)\" \\ \xff"
)

// guestDisk has a root and /home in two partitions of a disk of 20 GiB, with 300 MB of other files.
const guestDisk = `mkdir -p root/etc root/bin root/home root/usr home/ann/empty
echo 12.0 >root/etc/debian_version
printf '/dev/sda1 / ext4 defaults 0 1\n/dev/sda2 /home ext4 defaults 0 2\n' >root/etc/fstab
ln -s /home/ann/report root/etc/latest
echo sales >home/ann/report
echo odd >"home/ann/$1"
ln -s /etc/shadow home/ann/link
for i in $(seq 30); do head -c 10M /dev/urandom >root/usr/$i; done
truncate -s 20G disk
sgdisk -n 1:1M:+10G -n 2:0:+9G disk
mke2fs -qt ext4 -d root -E offset=$((1 << 20)),nodiscard disk 10G
mke2fs -qt ext4 -d home -E offset=$((10241 << 20)),nodiscard disk 9G`

// imageOf returns the files of a disk that a script writes.
func imageOf(t *testing.T, script string) *Guest {
	dir := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "bash", "-ec", script, "bash", oddName)
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	file, err := os.Open(filepath.Join(dir, "disk"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	info, _ := file.Stat()
	b := &api.DataBackup{ChunkSize: testChunk, Disks: []api.DataBackupDisk{{Name: "sda", Size: info.Size()}}}
	return NewGuest(b, "", func(_ context.Context, _ string, index int64) ([]byte, error) {
		chunk := make([]byte, testChunk)
		if _, err := file.ReadAt(chunk, index*testChunk); err != nil || bytes.Count(chunk, []byte{0}) == testChunk {
			return nil, err
		}
		return chunk, nil
	})
}

func fetch(t *testing.T, g *Guest, path string) (string, error) {
	to, err := NewDestination(t.TempDir(), "out")
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	if err := g.Fetch(t.Context(), path, to); err != nil {
		return "", err
	}
	return to.Path, to.Commit()
}

func TestGuestFiles(t *testing.T) {
	scenario.Require(t, "openstack/guest-files")
	scenario.UseGuestfish(t)
	g := imageOf(t, guestDisk)
	file, err := fetch(t, g, "etc/latest")
	if got, _ := os.ReadFile(file); err != nil || string(got) != "sales\n" || g.Received() > 100e6 {
		t.Fatalf("got %q after %d bytes: %v", got, g.Received(), err)
	}
	scenario.Figure(t, "read for one file of a disk of 20 GiB (target 100 MB)", fmt.Sprint(g.Received()/1e6, " MB"))

	dir, err := fetch(t, g, "/home/ann/")
	odd, _ := os.ReadFile(filepath.Join(dir, oddName))
	link, _ := os.Readlink(filepath.Join(dir, "link"))
	if err != nil || string(odd) != "odd\n" || link != "/etc/shadow" {
		t.Errorf("the directory has %q and a link to %q: %v", odd, link, err)
	}
	g.device = "/dev/sda2"
	list, err := g.List(t.Context(), "/ann")
	got := ""
	for _, f := range list {
		got += fmt.Sprintf("%s %s %d; ", f.Name, f.Type, f.Size)
	}
	if want := "empty directory 0; " + oddName + " file 4; link link 0; report file 6; "; err != nil || got != want {
		t.Errorf("the list is %q, %v", got, err)
	}
	if _, err := fetch(t, g, "/absent"); !api.NotFound.In(err) {
		t.Errorf("a missing file: %v", err)
	}
}

func TestUnreadableGuests(t *testing.T) {
	scenario.Require(t, "openstack/guest-files")
	scenario.UseGuestfish(t)
	const formatted = "truncate -s 64M disk; mke2fs -qt ext4 disk; "
	for want, script := range map[string]string{
		"are encrypted": "truncate -s 64M disk; echo word | cryptsetup luksFormat --pbkdf pbkdf2 -i 1 disk -",
		"/dev/sda2 (encrypted": `truncate -s 128M disk; sgdisk -n 1:1M:+60M -n 2:64M:+60M disk; truncate -s 60M part
			mke2fs -qt ext4 -E offset=$((1 << 20)) disk 60M; echo word | cryptsetup luksFormat --pbkdf pbkdf2 -i 1 part -
			dd if=part of=disk bs=1M seek=64 conv=notrunc`,
		"is damaged": formatted + "debugfs -w -R 'clri <2>' disk",
	} {
		if _, err := fetch(t, imageOf(t, script), "/"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	g := imageOf(t, formatted)
	lost := errors.New("the site is unreachable")
	g.read = func(context.Context, string, int64) ([]byte, error) { return nil, lost }
	if _, err := fetch(t, g, "/"); !errors.Is(err, lost) {
		t.Errorf("without the site: %v", err)
	}
}

func TestGuestfishIsMissing(t *testing.T) {
	t.Setenv("PATH", "")
	_, err := NewGuest(&api.DataBackup{}, "", nil).List(t.Context(), "/")
	if err == nil || !strings.Contains(err.Error(), "install the package guestfish") {
		t.Error(err)
	}
}
