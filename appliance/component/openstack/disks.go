package openstack

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/component"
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
	convertScriptPath = runDir + "/convert.py"
	hypervisorConf    = runDir + "/hypervisor-ceph.conf"
	hypervisorKeyring = runDir + "/hypervisor.keyring"
)

var (
	errLocalDisk = errors.New("its disk is not in Ceph")
	errLostDisk  = errors.New("one of its volumes is missing in Ceph; restore it with roost backup restore --all")
	errDiskOpen  = errors.New("another host has its disk open")
)

// disksAreFree returns nil if all disks of a VM are in Ceph, and no client has its root disk open.
func (b *reconciler) disksAreFree(ctx context.Context, s server) error {
	root := []string{s.ID + "_disk"}
	if s.Image == "" {
		root = nil
		for _, v := range s.Volumes { // the API does not mark the root volume
			root = append(root, "volume-"+v.ID)
		}
	}
	images, err := b.images(ctx)
	if err != nil {
		return err
	}
	ephemeral := slices.Contains(images, s.ID+"_disk.eph0") || slices.Contains(images, s.ID+"_disk.local")
	if s.Image != "" && !slices.Contains(images, root[0]) || s.Flavor.Ephemeral > 0 && !ephemeral {
		return errLocalDisk
	}
	if slices.ContainsFunc(root, func(image string) bool { return !slices.Contains(images, image) }) {
		return errLostDisk
	}
	for _, image := range root { // any one that is closed suffices, because others may be attached to several VMs
		if open, err := b.isOpen(ctx, image); err != nil || !open {
			return err
		}
	}
	return errDiskOpen
}

// images returns the names of all disks and volumes in Ceph.
func (b *reconciler) images(ctx context.Context) (names []string, err error) {
	out, err := b.rbd(ctx, "ls")
	if err == nil {
		err = json.Unmarshal(out, &names)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot list the disks in Ceph: %w", err)
	}
	return names, nil
}

// isOpen reports whether a client watches an image.
func (b *reconciler) isOpen(ctx context.Context, image string) (bool, error) {
	var status struct{ Watchers []any }
	out, err := b.rbd(ctx, "status", image)
	if err == nil {
		err = json.Unmarshal(out, &status)
	}
	return len(status.Watchers) > 0, err
}

func (b *reconciler) rbd(ctx context.Context, args ...string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	return b.Machine.Run(ctx, nil, "rbd", slices.Concat(b.cephFlags("cinder"), []string{"--format", "json"}, args)...)
}

// convertedFile records that this host has switched to Ceph. Later files, such as a config drive that nova is about to
// upload, must not switch it back.
const convertedFile = "disks-in-ceph"

// Files of convert.py. Until all copies are complete, the local disks remain valid, so a move can be canceled.
const (
	partialFile  = instancesDir + "/.partial-disks"  // lists the copies in Ceph that may have to be deleted
	completeFile = instancesDir + "/.disks-complete" // the copies are replacing the local disks
)

func (h *Compute) isConverted() bool {
	_, err := h.Keys.Read(convertedFile)
	return err == nil
}

// localDisks returns the disks of VMs that this host has yet to convert.
func (h *Compute) localDisks() []string {
	if h.isConverted() {
		return nil
	}
	files, _ := filepath.Glob(filepath.Join("/", h.Root, instancesDir, "*", "disk*")) // the pattern is well-formed
	return slices.DeleteFunc(files, func(file string) bool {
		return filepath.Base(file) == "disk.info" || strings.HasSuffix(filepath.Dir(file), "_del")
	})
}

// keepsLocalDisks reports whether VMs of this host use local disks.
func (h *Compute) keepsLocalDisks() bool { return !h.hasFile(completeFile) && len(h.localDisks()) > 0 }

// diskBlocker returns why the local disks cannot move even after a shutdown of their VMs, or "". libvirt has their
// paths for a VM that is suspended, and nova for a resize that can be reverted.
func (h *Compute) diskBlocker() string {
	if saved, _ := filepath.Glob(filepath.Join("/", h.Root, "var/lib/libvirt/qemu/save/*.save")); len(saved) > 0 {
		return "a VM is suspended; resume it with openstack server resume"
	}
	resized := func(file string) bool { return strings.HasSuffix(filepath.Dir(file), "_resize") }
	if slices.ContainsFunc(h.localDisks(), resized) {
		return "the resize of a VM is unconfirmed; run openstack server resize confirm"
	}
	return ""
}

// reportLocalDisks describes the disks that can move to Ceph. Their size is rounded, so that it seldom changes.
func (h *Compute) reportLocalDisks() (out api.LocalDisks) {
	if !h.currentPlacement().Cloud.HasCeph() {
		return out
	}
	for _, file := range h.localDisks() {
		out.Count, out.Bytes = out.Count+1, out.Bytes+h.dataOf(file)
	}
	if out.Count > 0 {
		out.Bytes, out.Blocker = (out.Bytes+1<<30-1)>>30<<30, h.diskBlocker()
	}
	return out
}

// dataOf returns an upper bound of the bytes that a disk takes in Ceph. There, an overlay also has the data of its
// image, which its header names (QEMU's docs/interop/qcow2).
func (h *Compute) dataOf(disk string) int64 {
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
	return size + allocated(filepath.Join("/", h.Root, instancesDir, "_base", filepath.Base(string(name))))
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
func (h *Compute) movesDisks() bool {
	return h.MovesDisks != nil && h.MovesDisks() && (h.OnTrial == nil || !h.OnTrial()) &&
		h.currentPlacement().Cloud.HasCeph() && len(h.localDisks()) > 0
}

// diskMoveSteps returns the steps that move the local disks of a locked host, if an operator has requested that.
func (h *Compute) diskMoveSteps(c *spec.Config) []component.Step {
	if !h.movesDisks() || !h.hasCeph(c) {
		return nil
	}
	b, err := h.newReconciler(c)
	if err != nil {
		return []component.Step{component.Impossible("plan", err)}
	}
	convert := b.convertStep(true)
	convert.Serves = component.Always
	return []component.Step{
		b.cephAccessStep(),
		component.Settings(b.Root, func() ([]component.File, error) {
			return append(hypervisor{plan: &b.plan}.cephFiles(), convertUnit().unit().File()), nil
		}),
		convert,
	}
}

// convertStep returns the step that switches this host to Ceph while no VM can start. Unless it may copy disks, it
// only completes a move whose copies are done.
func (b *computeReconciler) convertStep(mayCopy bool) component.Step {
	check := func(context.Context) error {
		if !b.agent.isConverted() {
			return fmt.Errorf("%d disks of VMs are being copied to Ceph", len(b.agent.localDisks()))
		}
		return nil
	}
	return component.Step{Name: "disks in Ceph", Check: check, Apply: func(ctx context.Context) error {
		if err := errors.Join(b.Machine.StopUnit(ctx, unitCompute), b.Machine.StopUnit(ctx, unitDiscard)); err != nil {
			return err
		}
		switch blocker := b.agent.diskBlocker(); {
		case !b.agent.keepsLocalDisks():
		case !mayCopy || b.agent.hasGuests():
			return errors.New("a VM with a local disk has just started")
		case blocker != "":
			return fmt.Errorf("cannot move the disks to Ceph; unlock the host, because %s", blocker)
		}
		if err := b.runToEnd(ctx, unitConvert); err != nil {
			return err
		}
		return b.Keys.Write(convertedFile, nil)
	}}
}

// runToEnd runs a unit that outlasts a cancellation. It resets a failed one, which would fail the host's health gate.
func (b *computeReconciler) runToEnd(ctx context.Context, unit string) error {
	err := b.Machine.RunUnit(ctx, unit)
	if err != nil && ctx.Err() == nil {
		return errors.Join(err, b.Machine.StopUnit(ctx, unit))
	}
	return err
}

// cancelMoveStep returns the step that ends a copy before VMs start from their local disks again.
func (b *computeReconciler) cancelMoveStep() component.Step {
	check := func(ctx context.Context) error {
		switch state, err := b.Machine.UnitState(ctx, unitConvert); {
		case err != nil:
			return err
		case state != "inactive":
			return errors.New("the copy of the disks to Ceph is being canceled")
		case !b.agent.keepsLocalDisks():
			return errors.New("the disks have just moved to Ceph") // the next steps have the settings for that
		}
		return nil
	}
	return component.Step{Name: "local disks", Check: check, Apply: func(ctx context.Context) error {
		return cmp.Or(b.Machine.StopUnit(ctx, unitConvert), check(ctx))
	}}
}

// partialDisksStep returns the step that deletes the copies of a canceled move from Ceph.
func (b *computeReconciler) partialDisksStep() component.Step {
	return component.Step{Name: "partial disks", Check: func(context.Context) error {
		if b.ceph != nil && b.hasFile(partialFile) {
			return errors.New("the copies of a canceled move of disks are being deleted")
		}
		return nil
	}, Apply: func(ctx context.Context) error {
		u := convertUnit()
		u.name, u.description = unitDiscard, "OpenStack, once: delete partial copies of disks"
		u.exec = append(u.exec, "--discard")
		if err := u.unit().File().Write(b.Root); err != nil {
			return err
		}
		return b.runToEnd(ctx, unitDiscard)
	}}
}

func convertUnit() service {
	return service{
		name: unitConvert, description: "OpenStack, once: copy local disks to Ceph", user: "nova", oneshot: true,
		exec: []string{"/usr/bin/python3", "/" + convertScriptPath, instancesDir, "/" + hypervisorConf,
			"%d/" + filepath.Base(hypervisorKeyring)},
		keys: []string{hypervisorKeyring}, writes: []string{instancesDir},
		lines: append([]string{"TimeoutStartSec=infinity"}, capabilities(true, "CAP_DAC_OVERRIDE")...),
	}
}

// cephFiles returns the Ceph client configuration of a hypervisor.
func (p hypervisor) cephFiles() []component.File {
	if p.ceph == nil {
		return nil
	}
	conf := fmt.Sprintf("[global]\nfsid = %s\nmon_host = %s\nkeyring = /run/credentials/%s/%s\n", p.ceph.FSID,
		p.ceph.Address, unitCompute, filepath.Base(hypervisorKeyring))
	section := "[client." + p.cephUser("cinder") + "]\n"
	list := []component.File{
		{Path: hypervisorConf, Mode: 0o644, Text: conf},
		{Path: hypervisorKeyring, Mode: 0o600, Text: section + "\tkey = " + p.ceph.Keys["cinder"] + "\n"},
		{Path: convertScriptPath, Mode: 0o644, Text: p.withCephUser(convertScript)},
	}
	if p.cephClient { // for QEMU, because an attachment has the monitors of its time
		list = append(list, component.File{Path: "etc/ceph/ceph.conf", Mode: 0o644,
			Text: section + "mon_host_override = " + p.ceph.Address + "\n"})
	}
	return list
}

// findLocalDisks detects local disks in a cloud whose other hosts have theirs in Ceph.
func (h *Compute) findLocalDisks(_ context.Context, _ *spec.Config, f *component.Faults) error {
	if h.currentPlacement().Cloud.HasCeph() && h.keepsLocalDisks() {
		f.Add("machine-disks-local", f.Host, nil, f.Node+" has VMs with local disks, and gets no further VMs")
	}
	return nil
}
