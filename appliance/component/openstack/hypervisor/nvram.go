package hypervisor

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
	"sync"
	"syscall"
	"time"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/spec"
)

// libvirt keeps the UEFI variables of a VM and the state of its TPM in local files, which only a live migration
// includes. The VM's host therefore copies each file to Ceph, and libvirt's hook restores the copy on another host.
//
// A copy is the image ID_nvram or ID_tpm, because nova deletes all images that begin with a VM's ID with its disks.
// It is in gzip's format, whose checksum reveals a partial copy, and whose header names the host that made it.
// Rejected: libvirt's variables on a network disk, which nova cannot configure.

const (
	nvramDir       = "var/lib/libvirt/qemu/nvram"
	nvramSuffix    = "_VARS.fd" // follows the name of the domain
	tpmDir         = "var/lib/libvirt/swtpm"
	definitionsDir = "var/lib/libvirt/etc/qemu"

	nextSuffix  = ".new"           // suffix of a copy until it has replaced the previous one
	copyTimeout = 90 * time.Second // the end of a VM waits for a copy, and libvirt's hook waits twice as long
	lastTimeout = 20 * time.Second // timeout of the copy at the end of a VM
)

// nvram is a file with non-volatile memory of a VM.
type nvram struct{ what, file, image string }

func nvramFile(domain string) string { return nvramDir + "/" + filepath.Base(domain) + nvramSuffix }

// firmware is the part of a domain's XML that determines its non-volatile memory.
type firmware struct {
	ID   string    `xml:"uuid"`
	Name string    `xml:"name"` // name of the domain, such as instance-00000001
	UEFI *struct{} `xml:"os>nvram"`
	TPM  *struct{} `xml:"devices>tpm"`
}

func (f firmware) nvram() (list []nvram) {
	if f.UEFI != nil {
		list = append(list, nvram{"UEFI variables", nvramFile(f.Name), f.ID + "_nvram"})
	}
	if f.TPM != nil {
		list = append(list, nvram{"TPM state", tpmDir + "/" + filepath.Base(f.ID) + "/tpm2/tpm2-00.permall",
			f.ID + "_tpm"})
	}
	return list
}

// copyNVRAM copies the files of the running VMs that have changed.
func (a *Agent) copyNVRAM(ctx context.Context, _ *spec.Config) error {
	running, err := a.guests()
	if err != nil {
		return err
	}
	shared := a.CurrentPlacement().Cloud.HasCeph()
	for _, g := range running {
		var failure error
		for _, n := range g.firmware.nvram() {
			if shared && !g.pinnedByDisk {
				failure = errors.Join(failure, a.copyRunningNVRAM(ctx, g, n))
			}
		}
		if failure == nil && !g.paused && g.job == "" { // otherwise another host could not find the new copies
			failure = a.removeRestoredNVRAM(ctx, g)
		}
		err = errors.Join(err, failure)
	}
	if !shared {
		return err
	}
	return errors.Join(err, a.copyStoppedNVRAM(ctx))
}

// copyStoppedNVRAM makes the first copies for VMs that have not run since they could move to other hosts. It does that
// once, and again when the host's disks have moved to Ceph.
func (a *Agent) copyStoppedNVRAM(ctx context.Context) error {
	a.vms.copying.Lock()
	defer a.vms.copying.Unlock()
	converted := a.isConverted()
	if last := a.vms.copiedStopped; last != nil && *last == converted {
		return nil
	}
	listImages := sync.OnceValues(func() ([]string, error) {
		return (&deployment.Reconciler{Part: &a.Part, User: "nova"}).CephImages(ctx)
	})
	files, _ := filepath.Glob(filepath.Join("/", a.Root, definitionsDir, "*.xml")) // the pattern is well-formed
	for _, file := range files {
		text, _ := os.ReadFile(file) // the VM may just have been deleted
		d, err := parseDefinition(string(text))
		if err != nil || a.runs(d.ID) || !converted && !a.isShared(d) {
			continue
		}
		for _, n := range d.nvram() {
			images, err := listImages()
			if err == nil && a.HasFile(n.file) && !slices.Contains(images, n.image) &&
				!slices.Contains(images, n.image+nextSuffix) {
				_, err = a.saveNVRAM(ctx, d.ID, n, time.Time{})
			}
			if err != nil {
				return err
			}
		}
	}
	a.vms.copiedStopped = &converted
	return nil
}

func (a *Agent) copyRunningNVRAM(ctx context.Context, g guest, n nvram) (err error) {
	a.vms.copying.Lock()
	defer a.vms.copying.Unlock()
	last, known := a.vms.copied[n.image]
	switch {
	case g.job == jobOutgoing: // the target takes over
		delete(a.vms.copied, n.image)
		return nil
	case known:
	case g.paused || !a.runs(g.id): // after a migration, QEMU writes the file only when the guest continues
		return nil
	case a.vms.copied == nil:
		a.vms.copied = map[string]time.Time{}
	}
	a.vms.copied[n.image], err = a.saveNVRAM(ctx, g.id, n, last)
	return err
}

// copyLastNVRAM copies the last changes of a VM that has stopped. One that has not run here may have outdated files.
func (a *Agent) copyLastNVRAM(ctx context.Context, d *definition) (err error) {
	if len(d.nvram()) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, lastTimeout) // including the wait, because the VM may then start elsewhere
	defer cancel()
	a.vms.copying.Lock()
	defer a.vms.copying.Unlock()
	for _, n := range d.nvram() {
		if last, known := a.vms.copied[n.image]; known {
			_, failed := a.saveNVRAM(ctx, d.ID, n, last)
			err = errors.Join(err, failed)
			delete(a.vms.copied, n.image)
		}
	}
	return err
}

// saveNVRAM replaces the copy of a VM's file, unless its modification time is last, and returns the time that is
// copied now. The caller holds the mutex copying.
func (a *Agent) saveNVRAM(ctx context.Context, id string, n nvram, last time.Time) (time.Time, error) {
	path := filepath.Join("/", a.Root, n.file)
	info, err := os.Stat(path)
	if err == nil && info.ModTime().Equal(last) {
		return last, nil
	}
	content, readErr := os.ReadFile(path)
	if err != nil || readErr != nil {
		return last, fmt.Errorf("cannot read the %s of VM %s: %w", n.what, id, errors.Join(err, readErr))
	}
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Name = a.Node
	_, err = w.Write(content)
	if err := errors.Join(err, w.Close()); err != nil {
		return last, fmt.Errorf("cannot compress the %s of VM %s: %w", n.what, id, err)
	}
	ctx, cancel := context.WithTimeout(ctx, copyTimeout)
	defer cancel()
	// An image to remove may be missing. If it remains, the next command fails.
	_, _ = a.runRBD(ctx, nil, "rm", "--no-progress", n.image+nextSuffix)
	if _, err = a.runRBD(ctx, packed.Bytes(), "import", "--no-progress", "-", n.image+nextSuffix); err == nil {
		_, _ = a.runRBD(ctx, nil, "rm", "--no-progress", n.image)
		_, err = a.runRBD(ctx, nil, "rename", n.image+nextSuffix, "cinder/"+n.image)
	}
	if err != nil {
		return last, fmt.Errorf("cannot copy the %s of VM %s to Ceph: %w", n.what, id, err)
	}
	return info.ModTime(), nil
}

// loadNVRAM returns the contents with which a VM must start, by file. It omits the files that are right already.
func (a *Agent) loadNVRAM(ctx context.Context, d *definition) (map[string][]byte, error) {
	if len(d.nvram()) == 0 {
		return nil, nil
	}
	files := map[string][]byte{}
	if a.isShared(d) {
		if err := a.loadCopies(ctx, d, files); err != nil {
			return nil, err
		}
	}
	return files, a.loadRestoredNVRAM(ctx, d, files)
}

func (a *Agent) loadCopies(ctx context.Context, d *definition, files map[string][]byte) error {
	images, err := (&deployment.Reconciler{Part: &a.Part, User: "nova"}).CephImages(ctx)
	if err != nil {
		return err
	}
	for _, n := range d.nvram() {
		content, err := a.loadCopy(ctx, n, images)
		if err != nil {
			return fmt.Errorf("cannot read its %s from Ceph: %w", n.what, err)
		}
		if len(content) > 0 {
			files[n.file] = content
		}
	}
	return nil
}

// loadCopy returns the newest complete copy among the images, unless the local file is at least as new.
func (a *Agent) loadCopy(ctx context.Context, n nvram, images []string) ([]byte, error) {
	var copies []string
	if slices.Contains(images, n.image+nextSuffix) {
		copies = []string{n.image + nextSuffix, n.image} // it may have been renamed since
	} else if slices.Contains(images, n.image) {
		copies = []string{n.image}
	}
	for _, image := range copies {
		packed, err := a.runRBD(ctx, nil, "export", "--no-progress", image, "-")
		var exit interface{ ExitCode() int }
		if errors.As(err, &exit) && exit.ExitCode() == int(syscall.ENOENT) {
			continue // Ceph also lists an image whose creation or removal was interrupted
		} else if err != nil {
			return nil, err
		}
		content, host, err := unpackNVRAM(packed)
		if err != nil {
			continue // its host failed during the copy
		}
		local, err := os.Stat(filepath.Join("/", a.Root, n.file))
		if host == a.Node && err == nil && local.Size() > 0 {
			return nil, nil // the VM last ran here
		}
		return content, nil
	}
	return nil, nil
}

func unpackNVRAM(packed []byte) (content []byte, host string, err error) {
	r, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return nil, "", err
	}
	r.Multistream(false) // the image may be longer
	content, err = io.ReadAll(r)
	return content, r.Name, err
}

// runRBD runs a command of rbd that has no output in JSON.
func (a *Agent) runRBD(ctx context.Context, input []byte, args ...string) ([]byte, error) {
	flags := (&deployment.Reconciler{Part: &a.Part, User: "nova"}).CephFlags("cinder")
	return a.Machine.Run(ctx, input, "rbd", append(flags, args...)...)
}
