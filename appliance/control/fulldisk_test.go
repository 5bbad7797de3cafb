package control

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestMain runs this binary as a store on a full disk when TestFullDisk asks for it, and as a controller for
// TestHostsFollowTheActiveController.
func TestMain(m *testing.M) {
	if dir := os.Getenv(controllerVariable); dir != "" {
		fmt.Fprintln(os.Stderr, "ended:", beController(dir))
		os.Exit(1)
	}
	if dir := os.Getenv("ROOST_FULL_DISK"); dir != "" {
		fillDisk(dir)
	}
	os.Exit(m.Run())
}

// fillDisk is a store whose disk something else fills. It says how many updates were acknowledged, until its engine
// ends it.
func fillDisk(dir string) {
	log := slog.New(slog.DiscardHandler)
	room := newDiskReserve(dir, log)
	err := room.releaseIfFull()
	if err == nil {
		err = room.check()
	}
	fmt.Println("room:", err)
	s, err := store.Open(
		context.Background(),
		store.Config{Dir: dir, Name: "c", OnFatal: func(err error) { fmt.Println("told:", err) }},
	)
	if err != nil {
		fmt.Println("open:", err)
		os.Exit(1)
	}
	had := 0
	err = s.View(context.Background(), func(tx *store.Tx) error { had = len(store.Hosts().List(tx)); return nil })
	fmt.Println("had:", had, err)
	if os.Getenv("ROOST_FULL_DISK_ONCE") != "" {
		s.Close()
		os.Exit(0)
	}
	text := strings.Repeat("x", 32<<10)
	for i := range 10000 {
		if i == 3 { // on a full disk, etcd may exit before it acknowledges any update
			filler, err := os.Create(filepath.Join(dir, "..", "filler"))
			for block := make([]byte, 64<<10); err == nil; {
				_, err = filler.Write(block)
			}
		}
		_, err := s.Update(context.Background(), func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{ID: fmt.Sprint("h", i), HostStatus: api.HostStatus{Reason: text}})
			return nil
		})
		if err != nil {
			fmt.Println("update:", err)
			os.Exit(1)
		}
		fmt.Println("acknowledged:", i+1)
	}
	os.Exit(0)
}

// TestFullDisk fills the disk of a store until its engine ends the process. At the next start the store has the room
// that was kept for it, and every update that was acknowledged.
func TestFullDisk(t *testing.T) {
	disk := t.TempDir()
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size=400m"); err != nil {
		t.Skip("cannot mount a small disk: ", err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	})
	dir := filepath.Join(disk, "control")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	run := func(more ...string) (said string, err error) {
		child := exec.Command(os.Args[0])
		child.Env = append(append(os.Environ(), "ROOST_FULL_DISK="+dir), more...)
		out, err := child.Output()
		return string(out), err
	}
	said, err := run()
	if err == nil || !strings.Contains(said, "room: <nil>") || !strings.Contains(said, "no space left on device") {
		t.Fatalf("first start: %v, %.300s … %s", err, said, said[max(0, len(said)-300):])
	}
	acknowledged := strings.Count(said, "acknowledged:")
	said, err = run("ROOST_FULL_DISK_ONCE=1")
	had := -1
	if _, rest, ok := strings.Cut(said, "had: "); ok {
		_, _ = fmt.Sscan(rest, &had) // -1 fails below
	}
	if err != nil || had < acknowledged || acknowledged == 0 || !strings.Contains(said, "low on space") {
		t.Errorf("second start, after %d updates: %v, %s", acknowledged, err, said)
	}
}
