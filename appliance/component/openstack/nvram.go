package openstack

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/spec"
)

// libvirt keeps the UEFI variables of a VM in a local file, which only a live migration includes. The VM's host
// therefore copies that file to Ceph, and libvirt's hook restores the copy on another host.
//
// The copy is the image ID_nvram, because nova deletes all images that begin with a VM's ID together with its disks.
// It is in gzip's format, whose checksum reveals a partial copy, and whose header names the host that made it.
// Rejected: libvirt's variables on a network disk, which nova cannot configure.

const (
	nvramDir    = "var/lib/libvirt/qemu/nvram"
	nvramSuffix = "_VARS.fd" // follows the name of the domain

	copySuffix  = "_nvram"
	nextSuffix  = "_nvram.new" // until it has replaced the previous copy
	copyTimeout = 20 * time.Second
)

func nvramFile(domain string) string { return nvramDir + "/" + filepath.Base(domain) + nvramSuffix }

// copyNVRAM copies the variables of the running VMs that have changed.
func (h *Compute) copyNVRAM(ctx context.Context, _ *spec.Config) error {
	running, err := h.guests()
	if err != nil || !h.placement().Cloud.HasCeph() {
		return err
	}
	for _, g := range running {
		if g.nvram != "" && g.pinned != hasLocalDisk {
			err = errors.Join(err, h.copyRunningNVRAM(ctx, g))
		}
	}
	return err
}

func (h *Compute) copyRunningNVRAM(ctx context.Context, g guest) error {
	h.vms.copying.Lock()
	defer h.vms.copying.Unlock()
	_, known := h.vms.copied[g.id]
	switch {
	case g.job == jobOutgoing: // the target takes over
		delete(h.vms.copied, g.id)
		return nil
	case known:
	case g.paused || !h.runs(g.id): // after a migration, QEMU writes the file only when the guest continues
		return nil
	default:
		if h.vms.copied == nil {
			h.vms.copied = map[string]time.Time{}
		}
		h.vms.copied[g.id] = time.Time{}
	}
	return h.saveNVRAM(ctx, g.id, g.nvram)
}

// copyLastNVRAM copies the last changes of a VM that has stopped. One that has not run here may have an outdated file.
func (h *Compute) copyLastNVRAM(ctx context.Context, d *definition) error {
	ctx, cancel := context.WithTimeout(ctx, copyTimeout) // including the wait, because the VM may then start elsewhere
	defer cancel()
	h.vms.copying.Lock()
	defer h.vms.copying.Unlock()
	if _, known := h.vms.copied[d.ID]; !known {
		return nil
	}
	defer delete(h.vms.copied, d.ID)
	return h.saveNVRAM(ctx, d.ID, nvramFile(d.Name))
}

// saveNVRAM replaces the copy of a VM's file, if that has changed. The caller holds the mutex copying.
func (h *Compute) saveNVRAM(ctx context.Context, id, file string) error {
	path := filepath.Join("/", h.Root, file)
	info, err := os.Stat(path)
	if err == nil && info.ModTime().Equal(h.vms.copied[id]) {
		return nil
	}
	variables, readErr := os.ReadFile(path)
	if err != nil || readErr != nil {
		return fmt.Errorf("cannot read the UEFI variables of VM %s: %w", id, errors.Join(err, readErr))
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Name = h.Node
	_, err = w.Write(variables)
	if err := errors.Join(err, w.Close()); err != nil {
		return fmt.Errorf("cannot compress the UEFI variables of VM %s: %w", id, err)
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	// An image to remove may be missing. If it remains, the next command fails.
	_, _ = h.runRBD(ctx, nil, "rm", "--no-progress", id+nextSuffix)
	if _, err = h.runRBD(ctx, packed.Bytes(), "import", "--no-progress", "-", id+nextSuffix); err == nil {
		_, _ = h.runRBD(ctx, nil, "rm", "--no-progress", id+copySuffix)
		_, err = h.runRBD(ctx, nil, "rename", id+nextSuffix, "cinder/"+id+copySuffix)
	}
	if err != nil {
		return fmt.Errorf("cannot copy the UEFI variables of VM %s to Ceph: %w", id, err)
	}
	h.vms.copied[id] = info.ModTime()
	return nil
}

// loadNVRAM returns the variables with which a VM must start, or nil if libvirt's own are right.
func (h *Compute) loadNVRAM(ctx context.Context, d *definition) ([]byte, error) {
	if d.NVRAM == nil || !h.isShared(d) {
		return nil, nil
	}
	images, err := (&reconciler{Host: &h.Host, user: "nova"}).images(ctx)
	if err != nil {
		return nil, err
	}
	for _, image := range []string{d.ID + nextSuffix, d.ID + copySuffix} {
		if !slices.Contains(images, image) {
			continue
		}
		packed, err := h.runRBD(ctx, nil, "export", "--no-progress", image, "-")
		if err != nil {
			return nil, fmt.Errorf("cannot read its UEFI variables from Ceph: %w", err)
		}
		variables, host, err := unpackNVRAM(packed)
		if err != nil {
			continue // its host failed during the copy
		}
		local, err := os.Stat(filepath.Join("/", h.Root, nvramFile(d.Name)))
		if host == h.Node && err == nil && local.Size() == int64(len(variables)) {
			return nil, nil // the VM last ran here, so the file is at least as new
		}
		return variables, nil
	}
	return nil, nil
}

func unpackNVRAM(packed []byte) (variables []byte, host string, err error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, "", err
	}
	r.Multistream(false) // the image may be longer
	variables, err = io.ReadAll(r)
	return variables, r.Name, err
}

// runRBD runs a command of rbd that has no output in JSON.
func (h *Compute) runRBD(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	flags := (&reconciler{Host: &h.Host, user: "nova"}).cephFlags("cinder")
	return h.Machine.Run(ctx, input, "rbd", append(flags, args...)...)
}
