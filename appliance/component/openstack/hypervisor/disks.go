package hypervisor

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// In a cloud with Ceph, nova keeps the disks that it creates from images as UUID_disk in cinder's pool, to which
// hypervisors have the key anyway. That setting holds for an entire host, and nova would silently recreate a disk that
// it does not find there. A host with local disks therefore gets no further VMs until it has converted them.
// That can take hours and fill Ceph, so it needs an operator's request, which comes with a lock.

//go:embed convert.py
var convertScript string

const (
	unitConvert       = "openstack-convert-disks.service"
	unitDiscard       = "openstack-discard-disks.service"
	convertScriptPath = deployment.RunDir + "/convert.py"
)

// convertedFile records that this host has switched to Ceph. Later files, such as a config drive that nova is about to
// upload, must not switch it back.
const convertedFile = "disks-in-ceph"

// Files of convert.py. Until all copies are complete, the local disks remain valid, so a move can be canceled.
const (
	partialFile  = instancesDir + "/.partial-disks"  // lists the copies in Ceph that may have to be deleted
	completeFile = instancesDir + "/.disks-complete" // the copies are replacing the local disks
)

func (a *Agent) isConverted() bool {
	_, err := a.Keys.Read(convertedFile)
	return err == nil
}

// localDisks returns the disks of VMs that this host has yet to convert.
func (a *Agent) localDisks() []string {
	if a.isConverted() {
		return nil
	}
	files, _ := filepath.Glob(filepath.Join("/", a.Root, instancesDir, "*", "disk*")) // the pattern is well-formed
	return slices.DeleteFunc(files, func(file string) bool {
		return filepath.Base(file) == "disk.info" || strings.HasSuffix(filepath.Dir(file), "_del")
	})
}

// keepsLocalDisks reports whether VMs of this host use local disks.
func (a *Agent) keepsLocalDisks() bool { return !a.HasFile(completeFile) && len(a.localDisks()) > 0 }

// diskBlocker returns why the local disks cannot move even after a shutdown of their VMs, or "". libvirt has their
// paths for a VM that is suspended, and nova for a resize that can be reverted.
func (a *Agent) diskBlocker() string {
	if saved, _ := filepath.Glob(filepath.Join("/", a.Root, "var/lib/libvirt/qemu/save/*.save")); len(saved) > 0 {
		return "a VM is suspended; resume it with openstack server resume"
	}
	resized := func(file string) bool { return strings.HasSuffix(filepath.Dir(file), "_resize") }
	if slices.ContainsFunc(a.localDisks(), resized) {
		return "the resize of a VM is unconfirmed; run openstack server resize confirm"
	}
	return ""
}

// reportLocalDisks describes the disks that can move to Ceph. Their size is rounded, so that it seldom changes.
func (a *Agent) reportLocalDisks() (out api.LocalDisks) {
	if !a.CurrentPlacement().Cloud.HasCeph() {
		return out
	}
	for _, file := range a.localDisks() {
		out.Count++
		out.Bytes += a.dataOf(file)
	}
	if out.Count > 0 {
		out.Bytes = (out.Bytes + 1<<30 - 1) >> 30 << 30
		out.Blocker = a.diskBlocker()
	}
	return out
}

// dataOf returns an upper bound of the bytes that a disk takes in Ceph. There, an overlay also has the data of its
// image, which its header names (QEMU's docs/interop/qcow2).
func (a *Agent) dataOf(disk string) int64 {
	size := allocated(disk)
	file, err := os.Open(disk)
	if err != nil {
		return size
	}
	defer file.Close()
	var header struct {
		Magic, Version uint32
		NameAt         int64
		NameSize       uint32
	}
	if binary.Read(file, binary.BigEndian, &header) != nil || header.Magic != 0x514649fb || header.NameSize == 0 {
		return size
	}
	name := make([]byte, min(header.NameSize, 1023))
	if _, err := file.ReadAt(name, header.NameAt); err != nil {
		return size
	}
	return size + allocated(filepath.Join("/", a.Root, instancesDir, "_base", filepath.Base(string(name))))
}

// allocated returns the bytes that a sparse file occupies, or 0 if it has been deleted.
func allocated(file string) int64 {
	var s unix.Stat_t
	if unix.Stat(file, &s) != nil {
		return 0
	}
	return s.Blocks * 512
}

// movesDisks reports whether this host is to copy its local disks now. A trial would not outlast the copy.
func (a *Agent) movesDisks() bool {
	return a.MovesDisks != nil && a.MovesDisks() && (a.OnTrial == nil || !a.OnTrial()) &&
		a.CurrentPlacement().Cloud.HasCeph() && len(a.localDisks()) > 0
}

// diskMoveSteps returns the steps that move the local disks of a locked host, if an operator has requested that.
func (a *Agent) diskMoveSteps(c *spec.Config) []component.Step {
	if !a.movesDisks() || !a.HasCeph(c) {
		return nil
	}
	r, err := a.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	convert := r.convertStep(true)
	convert.Serves = component.Always
	return []component.Step{
		r.CephAccessStep(),
		component.Settings(r.Root, func() ([]component.File, error) {
			return append(layout{Plan: &r.Plan}.cephFiles(), convertUnit().Unit().File()), nil
		}),
		convert,
	}
}

// convertStep returns the step that switches this host to Ceph while no VM can start. Unless it may copy disks, it
// only completes a move whose copies are done.
func (r *reconciler) convertStep(mayCopy bool) component.Step {
	check := func(context.Context) error {
		if !r.agent.isConverted() {
			return fmt.Errorf("%d disks of VMs are being copied to Ceph", len(r.agent.localDisks()))
		}
		return nil
	}
	return component.Step{Name: "disks in Ceph", Check: check, Apply: func(ctx context.Context) error {
		if err := errors.Join(r.Machine.StopUnit(ctx, unitCompute), r.Machine.StopUnit(ctx, unitDiscard)); err != nil {
			return err
		}
		switch blocker := r.agent.diskBlocker(); {
		case !r.agent.keepsLocalDisks():
		case !mayCopy || r.agent.hasGuests():
			return errors.New("a VM with a local disk has just started")
		case blocker != "":
			return fmt.Errorf("cannot move the disks to Ceph; unlock the host, because %s", blocker)
		}
		if err := r.runToEnd(ctx, unitConvert); err != nil {
			return err
		}
		return r.Keys.Write(convertedFile, nil)
	}}
}

// runToEnd runs a unit that outlasts a cancellation. It resets a failed one, which would fail the host's health gate.
func (r *reconciler) runToEnd(ctx context.Context, unit string) error {
	err := r.Machine.RunUnit(ctx, unit)
	if err != nil && ctx.Err() == nil {
		return errors.Join(err, r.Machine.StopUnit(ctx, unit))
	}
	return err
}

// cancelMoveStep returns the step that ends a copy before VMs start from their local disks again.
func (r *reconciler) cancelMoveStep() component.Step {
	check := func(ctx context.Context) error {
		switch state, err := r.Machine.UnitState(ctx, unitConvert); {
		case err != nil:
			return err
		case state != "inactive":
			return errors.New("the copy of the disks to Ceph is being canceled")
		case !r.agent.keepsLocalDisks():
			return errors.New("the disks have just moved to Ceph") // the next steps have the settings for that
		}
		return nil
	}
	return component.Step{Name: "local disks", Check: check, Apply: func(ctx context.Context) error {
		return cmp.Or(r.Machine.StopUnit(ctx, unitConvert), check(ctx))
	}}
}

// partialDisksStep returns the step that deletes the copies of a canceled move from Ceph.
func (r *reconciler) partialDisksStep() component.Step {
	return component.Step{Name: "partial disks", Check: func(context.Context) error {
		if r.Ceph != nil && r.HasFile(partialFile) {
			return errors.New("the copies of a canceled move of disks are being deleted")
		}
		return nil
	}, Apply: func(ctx context.Context) error {
		u := convertUnit()
		u.Name = unitDiscard
		u.Description = "OpenStack, once: delete partial copies of disks"
		u.Exec = append(u.Exec, "--discard")
		if err := u.Unit().File().Write(r.Root); err != nil {
			return err
		}
		return r.runToEnd(ctx, unitDiscard)
	}}
}

func convertUnit() deployment.Service {
	return deployment.Service{
		Name: unitConvert, Description: "OpenStack, once: copy local disks to Ceph", User: "nova", Oneshot: true,
		Exec: []string{"/usr/bin/python3", "/" + convertScriptPath, instancesDir, "/" + deployment.HypervisorConf,
			"%d/" + filepath.Base(deployment.HypervisorKeyring)},
		Keys: []string{deployment.HypervisorKeyring}, Writes: []string{instancesDir},
		Lines: append([]string{"TimeoutStartSec=infinity"}, deployment.Capabilities(true, "CAP_DAC_OVERRIDE")...),
	}
}

// cephFiles returns the Ceph client configuration of a hypervisor.
func (l layout) cephFiles() []component.File {
	if l.Ceph == nil {
		return nil
	}
	conf := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\nkeyring = /run/credentials/%s/%s\n", l.Ceph.FSID,
		l.Ceph.Address, unitCompute, filepath.Base(deployment.HypervisorKeyring))
	section := "[client." + l.CephUser("cinder") + "]\n"
	list := []component.File{
		{Path: deployment.HypervisorConf, Mode: 0o644, Text: conf},
		{Path: deployment.HypervisorKeyring, Mode: 0o600, Text: section + "\tkey = " + l.Ceph.Keys["cinder"] + "\n"},
		{Path: convertScriptPath, Mode: 0o644, Text: l.WithCephUser(convertScript)},
	}
	if l.cephClient { // QEMU needs it, because an attachment has the monitors of its time
		list = append(list, component.File{Path: "etc/ceph/ceph.conf", Mode: 0o644,
			Text: section + "mon_host_override = " + l.Ceph.Address + "\n"})
	}
	return list
}

// findLocalDisks detects local disks in a cloud whose other hosts have theirs in Ceph.
func (a *Agent) findLocalDisks(_ context.Context, _ *spec.Config, f *component.Faults) error {
	if a.CurrentPlacement().Cloud.HasCeph() && a.keepsLocalDisks() {
		f.Add("machine-disks-local", f.Host, nil, f.Node+" has VMs with local disks, and gets no further VMs")
	}
	return nil
}
