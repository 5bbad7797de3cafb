package openstack

import (
	"context"
	_ "embed" // of a script
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/spec"
)

// In a cloud with Ceph, nova keeps the disks that it creates from images as UUID_disk in cinder's pool, to which
// hypervisors have the key anyway. That setting holds for an entire host, and nova would silently recreate a disk that
// it does not find there. A host with local disks therefore gets no further VMs until it has converted them.

//go:embed convert.py
var convertScript string

const (
	unitConvert       = "openstack-convert-disks.service"
	convertScriptPath = runDir + "/convert.py"
	hypervisorConf    = runDir + "/hypervisor-ceph.conf"
	hypervisorKeyring = runDir + "/hypervisor.keyring"
)

var (
	errLocalDisk = errors.New("its disk is not in Ceph")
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

func (h *Host) isConverted() bool {
	_, err := h.Keys.Read(convertedFile)
	return err == nil
}

// localDisks returns the disks of VMs that this host has yet to convert.
func (h *Host) localDisks() []string {
	if h.isConverted() {
		return nil
	}
	files, _ := filepath.Glob(filepath.Join("/", h.Root, instancesDir, "*", "disk*")) // the pattern is well-formed
	return slices.DeleteFunc(files, func(file string) bool {
		return filepath.Base(file) == "disk.info" || strings.HasSuffix(filepath.Dir(file), "_del")
	})
}

// keepsLocalDisks reports whether this host has local disks that it cannot convert now. libvirt has their paths for a
// VM that runs or is suspended, and nova for a resize that can be reverted.
func (h *Host) keepsLocalDisks() bool {
	disks := h.localDisks()
	if len(disks) == 0 {
		return false
	}
	suspended, _ := filepath.Glob(filepath.Join("/", h.Root, "var/lib/libvirt/qemu/save/*.save"))
	return h.hasGuests() || len(suspended) > 0 ||
		slices.ContainsFunc(disks, func(file string) bool { return strings.HasSuffix(filepath.Dir(file), "_resize") })
}

// convertStep returns the step that moves local disks to Ceph while no VM can start.
func (b *computeReconciler) convertStep() component.Step {
	check := func(context.Context) error {
		if !b.isConverted() {
			return fmt.Errorf("%d disks of VMs are being copied to Ceph", len(b.localDisks()))
		}
		return nil
	}
	return component.Step{Name: "disks in Ceph", Check: check, Apply: func(ctx context.Context) error {
		if err := b.Machine.StopUnit(ctx, unitCompute); err != nil {
			return err
		}
		if b.keepsLocalDisks() {
			return errors.New("a VM with a local disk has just started")
		}
		if err := b.Machine.RunUnit(ctx, unitConvert); err != nil {
			return err
		}
		return b.Keys.Write(convertedFile, nil)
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
	list := []component.File{
		{Path: hypervisorConf, Mode: 0o644, Text: conf},
		{Path: hypervisorKeyring, Mode: 0o600, Text: "[client.cinder]\n\tkey = " + p.ceph.Keys["cinder"] + "\n"},
		{Path: convertScriptPath, Mode: 0o644, Text: convertScript},
	}
	if p.cephClient { // for QEMU, because an attachment has the monitors of its time
		list = append(list, component.File{Path: "etc/ceph/ceph.conf", Mode: 0o644,
			Text: "[client.cinder]\nmon_host_override = " + p.ceph.Address + "\n"})
	}
	return list
}

// findLocalDisks detects local disks in a cloud whose other hosts have theirs in Ceph.
func (h *Compute) findLocalDisks(_ context.Context, _ *spec.Config, f *component.Faults) error {
	if h.placement().Cloud.HasCeph() && h.keepsLocalDisks() {
		f.Add("machine-disks-local", f.Host, nil, f.Node+" has VMs with local disks, and gets no further VMs")
	}
	return nil
}
