package hypervisor

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova/novatest"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

func hostWithLocalDisk(t *testing.T) (*novatest.Cloud, *Agent, *spec.Config) {
	n := novatest.New()
	h := &Agent{RunsWorkloads: true}
	c := openstacktest.Controller().Config
	c.Ceph = &spec.Ceph{}
	n.Attach(t, &h.Part, "a")
	openstacktest.WriteFile(t, h.Root, instancesDir+"/old/disk", "data")
	return n, h, c
}

// TestLocalDisksStay boots a host whose VMs are not running yet. It keeps their disks until all copies are complete.
func TestLocalDisksStay(t *testing.T) {
	n, h, c := hostWithLocalDisk(t)
	expect := func(shared bool, alarm string) {
		t.Helper()
		steps := openstacktest.StepNames(openstacktest.Flatten(h.Steps(c)))
		f := openstacktest.NewFaults()
		if h.findLocalDisks(t.Context(), c, f) != nil || slices.Contains(steps, "disks in Ceph") != shared ||
			!strings.HasPrefix(componenttest.Lines(t, f.Conditions())+"none", alarm) {
			t.Errorf("%q, %v", steps, f.Conditions())
		}
	}
	expect(false, "warning machine-disks-local")
	stale := h.Steps(c)
	n.Running[unitConvert] = time.Now()
	if err := applySteps(t.Context(), stale, "local disks"); err != nil || !slices.Contains(n.Stopped, unitConvert) {
		t.Errorf("a copy continues after an unlock: %v", err)
	}
	openstacktest.WriteFile(t, h.Root, completeFile, "")
	if applySteps(t.Context(), stale, "local disks") == nil {
		t.Error("VMs start from disks that are being deleted")
	}
	expect(true, "none")
}

func TestDisksMoveOnRequest(t *testing.T) {
	for _, test := range []struct{ requested, trial, suspended, moves bool }{
		{}, {requested: true, trial: true}, {requested: true, suspended: true}, {requested: true, moves: true},
	} {
		n, h, c := hostWithLocalDisk(t)
		h.MovesDisks = func() bool { return test.requested }
		h.OnTrial = func() bool { return test.trial }
		if test.suspended {
			openstacktest.WriteFile(t, h.Root, "var/lib/libvirt/qemu/save/old.save", "")
		}
		h.update(func(d *drain) { d.done = true })
		impact, _ := h.Stop(t.Context(), c)
		err := applySteps(t.Context(), h.Steps(c), "disks in Ceph")
		var status api.ServiceStatus
		h.Report(c, &status)
		if disks := status.OpenStack.LocalDisks; slices.Contains(n.Ran, unitConvert) != test.moves ||
			(disks == api.LocalDisks{}) != test.moves || (disks.Blocker != "") != test.suspended ||
			(len(impact.Blockers) > 0) != (test.requested && !test.trial) {
			t.Errorf("%+v: ran %v, and reports %+v and %+v: %v", test, n.Ran, disks, impact, err)
		}
	}
}

func TestDataOfAnOverlay(t *testing.T) {
	_, h, _ := hostWithLocalDisk(t)
	const base = instancesDir + "/_base/abc" // 33 bytes, at offset 20
	openstacktest.WriteFile(t, h.Root, base, strings.Repeat("x", 1<<20))
	openstacktest.WriteFile(t, h.Root, instancesDir+"/old/disk",
		"QFI\xfb\x00\x00\x00\x03"+"\x00\x00\x00\x00\x00\x00\x00\x14"+"\x00\x00\x00\x21"+base)
	disk := h.localDisks()[0]
	if got, want := h.dataOf(disk), allocated(disk)+allocated(h.Root+base); got != want {
		t.Errorf("got %d bytes, want %d", got, want)
	}
}

// Stand-ins for the programs of convert.py: an image is a file in $POOL. qemu-img fails for the VM $FAIL.
const (
	rbdOfPool = `#!/bin/sh
shift 8; cd "$POOL"
case $1 in ls) ls ;; rm) rm "$3" ;; rename) [ "$2" != "$FAIL" ] && mv "$2" "${3#cinder/}" ;; esac`
	qemuImgOfPool = `#!/bin/sh
name=${9#rbd:cinder/}; cp "$8" "$POOL/${name%%:*}"; [ "${name%%_*}" != "$FAIL" ]`
)

// TestConvertScript interrupts a move while it copies, cancels it, and interrupts the next while it renames.
func TestConvertScript(t *testing.T) {
	h := &Agent{Part: deployment.Part{Root: t.TempDir(), Keys: openstacktest.Keys{}}}
	pool := t.TempDir()
	for name, text := range map[string]string{"rbd": rbdOfPool, "qemu-img": qemuImgOfPool} {
		if err := os.WriteFile(filepath.Join(h.Root, name), []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, vm := range []string{"a", "b"} {
		openstacktest.WriteFile(t, h.Root, instancesDir+"/"+vm+"/disk.config", vm)
	}
	for _, stage := range []struct {
		fail, option, images string
		local                int
		keeps                bool
	}{
		{"b", "", "a_disk.config.partial b_disk.config.partial", 2, true},
		{"", "--discard", "", 2, true},
		{"b_disk.config.partial", "", "a_disk.config b_disk.config.partial", 1, false},
		{"", "", "a_disk.config b_disk.config", 0, false},
	} {
		script := "import os; os.sync = lambda: None\n" + convertScript // a sync would flush all disks of the computer
		cmd := exec.CommandContext(t.Context(), "python3", "-c", script, h.Root+instancesDir, "conf", "keyring",
			stage.option)
		cmd.Env = append(os.Environ(), "PATH="+h.Root+":"+os.Getenv("PATH"), "POOL="+pool, "FAIL="+stage.fail)
		out, err := cmd.CombinedOutput()
		images, _ := filepath.Glob(pool + "/*")
		if (err != nil) != (stage.fail != "") || len(h.localDisks()) != stage.local ||
			h.keepsLocalDisks() != stage.keeps || h.HasFile(partialFile) != (stage.fail != "") ||
			strings.ReplaceAll(strings.Join(images, " "), pool+"/", "") != stage.images {
			t.Fatalf("%+v left %v and %v: %v\n%s", stage, images, h.localDisks(), err, out)
		}
	}
}
