package site

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/updater/boot"
)

// TestDiskOfSomebody discovers a machine whose disk is a member of a RAID and whose firmware takes no more variables.
// The disk is left alone until an operator, who does what the site says, allows wiping it. Then the machine is
// installed, and the site says what may be missing.
func TestDiskOfSomebody(t *testing.T) {
	t.Parallel()
	s := newRefusing(t)
	b := s.box(2)
	vars := filepath.Join(b.root, boot.EFIVars)
	if err := os.MkdirAll(vars, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(
		"/nonexistent/full", filepath.Join(vars, "BootOrder-8be4df61-93ca-11d2-aa0d-00e098032b8c"),
	); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(b.path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if _, err := f.WriteAt([]byte("\xfc\x4e\x2b\xa9"), boxDisk-65536); err != nil {
		t.Fatal(err)
	}
	gone := make(chan error, 1)
	go func() { gone <- b.discover(s.ctx, s.address) }()

	approval := api.Approval{Personality: "worker", Name: "worker-1", Release: s.good.Manifest.Digest}
	for _, wipe := range []bool{false, true} {
		waiting := s.await(mac(2), func(h *api.Host) bool { return h.Phase == api.Discovered })
		approval.Wipe = wipe
		if _, err := s.admin.Approve(s.ctx, waiting.ID, approval); err != nil {
			t.Fatal(err)
		}
		if wipe {
			break
		}
		refused := s.await("worker-1", func(h *api.Host) bool { return strings.Contains(h.Reason, "not blank") })
		for _, want := range []string{"it holds Linux RAID", "roost host forget worker-1", "--wipe", "--disk"} {
			if !strings.Contains(refused.Reason, want) {
				t.Errorf("the host says %q, want %q in it", refused.Reason, want)
			}
		}
		if err := s.admin.Forget(s.ctx, "worker-1"); err != nil {
			t.Fatal(err)
		}
	}
	if err := <-gone; err != nil {
		t.Fatalf("%v; its console says\n%s", err, b.text())
	}
	installed := s.await("worker-1", func(h *api.Host) bool { return h.Phase == api.Installed })
	if want := "cannot set firmware boot options"; !strings.Contains(installed.Reason, want) {
		t.Errorf("the host says %q, want %q in it", installed.Reason, want)
	}
}
