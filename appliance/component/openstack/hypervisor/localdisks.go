package hypervisor

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/linux/nbd"
	"roost/appliance/linux/sparse"
	"roost/images/sleep"
)

// A backup has the content of local disks as their guest sees it, so it needs neither qcow2 nor the VM's image. libvirt
// exports a running VM's disks as they were at one instant; QEMU keeps what the guest overwrites in scratch files.
// qemu-nbd reads a stopped VM's files without their locks, so that it can start, which then fails the backup.

const (
	jobBackup    = "backup"
	backupPrefix = "/var/lib/libvirt/qemu/roost-backup-" // prefix of the socket and the scratch files
)

var (
	// vmID is a VM's UUID and the name of its domain, which is missing on a reinstalled host.
	vmID = regexp.MustCompile(`^([0-9a-f-]{36})/(\w[\w-]*)$`)
	// diskFile matches the files of the disks that have backups. Nova creates a missing config drive.
	diskFile = regexp.MustCompile(`^disk(\.(eph\d+|local|swap))?$`)
)

// LocalDisks reads and writes the local disks of VMs, for backups of data. An ID is UUID/DOMAIN.
type LocalDisks struct{ Agent *Agent }

// parse returns a VM with all kinds of firmware state, and its directory.
func (l LocalDisks) parse(id string) (d *definition, dir string, err error) {
	match := vmID.FindStringSubmatch(id)
	if match == nil {
		return nil, "", fmt.Errorf("%.100q is not the ID of a VM", id)
	}
	d = &definition{firmware: firmware{ID: match[1], Name: match[2], UEFI: &struct{}{}, TPM: &struct{}{}}}
	return d, filepath.Join("/", l.Agent.Root, instancesDir, d.ID), nil
}

// Size returns the size of the file of the root disk.
func (l LocalDisks) Size(_ context.Context, id string) (int64, error) {
	_, dir, err := l.parse(id)
	if err != nil {
		return 0, err
	}
	return deployment.SizeOf(filepath.Join(dir, deployment.RootDisk))
}

// Read sends the disks of a VM as they were at one instant, the root disk first, with its UEFI variables and TPM state.
func (l LocalDisks) Read(ctx context.Context, id string, to *sparse.Writer) error {
	d, dir, err := l.parse(id)
	if err != nil {
		return err
	}
	if err := l.Recover(ctx); err != nil {
		return err
	}
	files, err := statDisks(dir) // first, so that each later write of the VM shows
	running, listErr := l.Agent.guests()
	if err := cmp.Or(err, listErr); err != nil {
		return err
	}
	end := sparse.Trailer{Consistency: api.ConsistencyStopped}
	if i := slices.IndexFunc(running, func(g guest) bool { return g.id == d.ID }); i >= 0 {
		end, err = l.readRunning(ctx, running[i], files, to)
	} else {
		end.Files, err = l.Agent.packNVRAM(d, nil)
		if err == nil {
			err = l.readStopped(ctx, dir, files, to)
		}
	}
	if err != nil {
		return err
	}
	if defined, err := l.Agent.definition(ctx, d.ID); err == nil { // a reinstalled host has none before the VM starts
		defined.addTo(end.Files)
	}
	return to.End(end)
}

// statDisks returns the disks in the directory of a VM, by name.
func statDisks(dir string) (files []fs.FileInfo, err error) {
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		if info, failure := e.Info(); diskFile.MatchString(e.Name()) {
			files = append(files, info)
			err = cmp.Or(err, failure)
		}
	}
	if err == nil && (len(files) == 0 || files[0].Name() != deployment.RootDisk) {
		err = errors.New("its root disk is missing")
	}
	return files, err
}

func (l LocalDisks) readStopped(ctx context.Context, dir string, files []fs.FileInfo, to *sparse.Writer) (err error) {
	var formats map[string]string // a guest can make a raw disk look like any format, so it is never probed
	if text, err := os.ReadFile(filepath.Join(dir, "disk.info")); err == nil && json.Unmarshal(text, &formats) != nil {
		return errors.New("cannot read the formats of its disks from nova's disk.info")
	}
	for _, file := range files {
		format := "qcow2"
		if formats[filepath.Join(instancesDir, filepath.Base(dir), file.Name())] == "raw" {
			format = "raw"
		}
		image := "driver=" + format + ",file.locking=off,file.filename=" + filepath.Join(dir, file.Name())
		if err == nil {
			err = l.serve(ctx, []string{"--read-only", "--image-opts", image}, func(socket string) error {
				return l.send(ctx, socket, "", file.Name(), to)
			})
		}
	}
	now, _ := statDisks(dir) // after an error, they differ
	if !slices.EqualFunc(files, now, func(a, b fs.FileInfo) bool { return a != nil && b != nil && isUnchanged(a, b) }) {
		return sparse.ErrStarted
	}
	return err
}

func isUnchanged(a, b fs.FileInfo) bool { return os.SameFile(a, b) && a.ModTime().Equal(b.ModTime()) }

// serve calls do with the socket of a qemu-nbd for an image. That exits with its last client, so do must connect.
func (l LocalDisks) serve(ctx context.Context, image []string, do func(socket string) error) error {
	dir, err := os.MkdirTemp("", "nbd")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	socket := filepath.Join(dir, "socket")
	if _, err := l.Agent.Machine.Run(context.WithoutCancel(ctx), nil, "qemu-nbd",
		append([]string{"--fork", "--shared=2", "--socket=" + socket}, image...)...); err != nil {
		return err
	}
	return do(socket)
}

// withExport calls do with an export. The end of ctx interrupts that.
func withExport(ctx context.Context, socket, export string, do func(*nbd.Disk) error) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	disk, err := nbd.Open(conn, export)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := do(disk); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// send sends an export as the disk with a file.
func (l LocalDisks) send(ctx context.Context, socket, export, file string, to *sparse.Writer) error {
	return withExport(ctx, socket, export, func(disk *nbd.Disk) error {
		var extents []struct {
			Start, Length int64
			Zero          bool
		}
		out, err := l.Agent.Machine.Run(ctx, nil, "qemu-img", "map", "--output=json", "-f", "raw",
			"nbd+unix:///"+export+"?socket="+socket)
		if err == nil {
			err = cmp.Or(json.Unmarshal(out, &extents),
				to.Disk(strings.TrimPrefix(file, deployment.RootDisk+"."), disk.Size))
		}
		buffer := make([]byte, 1<<20)
		for _, e := range extents {
			for at, end := e.Start, e.Start+e.Length; !e.Zero && at < end && err == nil; at += int64(len(buffer)) {
				err = to.Copy(disk, buffer[:min(int64(len(buffer)), end-at)], at)
			}
		}
		return err
	})
}

func (l LocalDisks) readRunning(
	ctx context.Context, g guest, files []fs.FileInfo, to *sparse.Writer,
) (end sparse.Trailer, err error) {
	h := l.Agent
	socket := backupPrefix + "socket"
	if g.job != "" {
		return end, fmt.Errorf("libvirt is busy with its job %q", g.job)
	}
	d, err := h.definition(ctx, g.id)
	if err != nil {
		return end, err
	}
	request, exports := backupRequest(d, files, socket)
	ctx, stop := l.watchScratch(ctx)
	defer stop()
	begin := func(ctx context.Context) error {
		_, err := h.virsh(ctx, request, "backup-begin", g.id, "/dev/stdin")
		return err
	}
	if err = sparse.CheckRoom(h.scratchDir(), 0); err == nil && g.paused {
		end.Consistency = api.ConsistencyPaused
		err = begin(ctx)
	} else if err == nil {
		end.Consistency, err = h.snapshotRunning(ctx, d, true, begin)
	}
	if err == nil {
		end.Files, err = h.packNVRAM(d, nil)
	}
	for _, file := range exports {
		if err == nil {
			err = l.send(ctx, filepath.Join("/", h.Root, socket), file, file, to)
		}
	}
	if err == nil && !slices.Contains(exports, deployment.RootDisk) {
		err = errors.New("it does not use its local root disk")
	}
	return end, err
}

// backupRequest returns the XML that exports those of the files that a VM uses, under their names.
func backupRequest(d *definition, files []fs.FileInfo, socket string) (request string, exports []string) {
	for _, file := range files {
		path := filepath.Join(instancesDir, d.ID, file.Name())
		if i := slices.IndexFunc(d.Disks, func(d disk) bool { return d.Source.File == path }); i >= 0 {
			exports = append(exports, file.Name())
			request += fmt.Sprintf(`<disk name="%s" backup="yes" type="file" exportname="%s">`+
				`<scratch file="%s%[2]s"/></disk>`, d.Disks[i].Target.Device, file.Name(), backupPrefix)
		}
	}
	return `<domainbackup mode="pull"><server transport="unix" socket="` + socket + `"/><disks>` + request +
		`</disks></domainbackup>`, exports
}

func (a *Agent) scratchDir() string { return filepath.Join("/", a.Root, filepath.Dir(backupPrefix)) }

// watchScratch ends libvirt's job with the returned context. That also ends before the scratch files fill the disk,
// which would stop the guest's writes.
func (l LocalDisks) watchScratch(parent context.Context) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(parent)
	var watching sync.WaitGroup
	abort := func() { _ = l.Recover(context.WithoutCancel(ctx)) } // the next backup or daemon tries again
	watching.Go(func() {
		for sleep.For(ctx, time.Second/2) {
			if err := sparse.CheckRoom(l.Agent.scratchDir(), 0); err != nil {
				cancel(err)
				abort()
			}
		}
	})
	return ctx, func() { cancel(nil); watching.Wait(); abort() }
}

// Recover ends the backup jobs of libvirt, and removes the files that a crash has left. No transfer may be in progress.
func (l LocalDisks) Recover(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	h := l.Agent
	running, err := h.guests()
	for _, g := range running {
		if g.job == jobBackup {
			_, failure := h.virsh(ctx, "", "domjobabort", g.id)
			err = cmp.Or(err, failure)
		}
	}
	if left, _ := filepath.Glob(filepath.Join("/", h.Root, backupPrefix+deployment.RootDisk+"*")); len(left) > 0 &&
		err == nil {
		err = h.RunOutside(ctx, `rm -f -- "$@"`, left...)
	}
	return cmp.Or(err, os.RemoveAll(h.StagingDir()))
}
