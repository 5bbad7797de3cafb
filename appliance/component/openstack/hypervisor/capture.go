package hypervisor

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
)

const (
	holdLimit   = 10 * time.Second // time after which systemd releases a VM, whatever has happened to roostd
	freezeLimit = 6 * time.Second  // the guest agent's part of that time
)

// Capture takes the snapshots of a VM of this host. Meanwhile its guest agent freezes its file systems. A VM with
// several disks is also paused. The host does all of this, so that no network is needed to release the VM.
func (a *Agent) Capture(ctx context.Context, order openstack.CaptureOrder) (*openstack.Capture, error) {
	d, err := a.definitionIfAny(ctx, order.VM)
	if err != nil {
		return nil, err
	}
	running, err := a.guests()
	if err != nil {
		return nil, err
	}
	for _, image := range d.images() {
		if strings.HasSuffix(image, ".rescue") {
			return nil, errors.New("it is in rescue mode; end that with openstack server unrescue")
		} else if !slices.Contains(order.Images, image) {
			return nil, errors.New("its disks have just changed; run roost backup run again")
		}
	}
	out := &openstack.Capture{}
	i := slices.IndexFunc(running, func(g guest) bool { return g.id == order.VM })
	switch {
	case i < 0:
		out.Consistency = api.ConsistencyStopped
		err = a.snapshot(ctx, order)
		if err == nil && a.runs(order.VM) {
			err = errors.New("it has just started")
		}
	case running[i].job != "":
		err = fmt.Errorf("libvirt is busy with its job %q", running[i].job)
	case running[i].paused:
		out.Consistency = api.ConsistencyPaused
		err = a.snapshot(ctx, order)
	default:
		out.Consistency, err = a.snapshotRunning(ctx, d, len(order.Images) == 1,
			func(ctx context.Context) error { return a.snapshot(ctx, order) })
	}
	var newer map[string][]byte
	if err == nil && i < 0 { // it may have last run elsewhere, or have been restored since
		newer, err = a.loadNVRAM(ctx, d)
	}
	if err == nil {
		out.Files, err = a.packNVRAM(d, newer)
	}
	if err == nil {
		d.addTo(out.Files)
	}
	return out, err
}

// addTo adds the XML to the files of a backup, unless the definition is empty.
func (d *definition) addTo(files map[string][]byte) {
	if d.text != "" {
		files[openstack.DomainFile] = []byte(d.text)
	}
}

// definitionIfAny returns an empty definition for a VM that has not started since this host was reinstalled.
func (a *Agent) definitionIfAny(ctx context.Context, id string) (*definition, error) {
	d, err := a.definition(ctx, id)
	if err != nil {
		defined, failure := a.virsh(ctx, "", "list", "--all", "--uuid")
		if failure == nil && !strings.Contains(defined, id) {
			return &definition{}, nil
		}
	}
	return d, err
}

// errNotHeld reports that a VM could not be frozen or paused, so that no snapshot was taken.
var errNotHeld = errors.New("it cannot be frozen or paused")

// frozeSome matches virsh's report of a freeze of at least one file system.
var frozeSome = regexp.MustCompile(`\b[1-9]\d*\b`)

// snapshotRunning calls take, which is atomic if it covers all disks at one instant. Otherwise the VM is paused for it,
// also during a freeze: the guest agent omits raw devices and file systems such as ZFS, and still succeeds.
func (a *Agent) snapshotRunning(
	ctx context.Context, d *definition, atomic bool, take func(context.Context) error,
) (consistency string, err error) {
	consistency = api.ConsistencyCrash
	takeAtOnce := take
	if !atomic {
		consistency = api.ConsistencyPaused
		takeAtOnce = func(ctx context.Context) error {
			return a.snapshotHeld(ctx, d.ID, func(ctx context.Context, _ []byte) error { return take(ctx) },
				"suspend", "resume")
		}
	}
	if !slices.Contains(d.Channels, channel{Name: "org.qemu.guest_agent.0", State: "connected"}) {
		return consistency, takeAtOnce(ctx)
	}
	frozen := false
	takeFrozen := func(ctx context.Context, report []byte) error {
		frozen = frozeSome.Match(report)
		return takeAtOnce(ctx)
	}
	// A thaw can be repeated, and must be if the guest completes its freeze late, or is still paused.
	err = a.snapshotHeld(ctx, d.ID, takeFrozen, "domfsfreeze", "domfsthaw", "--property=Restart=on-failure",
		"--property=RestartSec=2", "--property=StartLimitIntervalSec=1d", "--property=StartLimitBurst=100")
	switch {
	case errors.Is(err, errNotHeld):
		return consistency, takeAtOnce(ctx)
	case frozen:
		return api.ConsistencyFrozen, err
	}
	return consistency, err
}

// snapshotHeld takes the snapshots between two commands of virsh, and passes the output of the first one to take. It
// first starts a timer for the second one, with further flags of systemd-run.
func (a *Agent) snapshotHeld(
	ctx context.Context, vm string, take func(context.Context, []byte) error, hold, release string, flags ...string,
) error {
	held, cancel := context.WithTimeout(ctx, holdLimit-time.Second/2) // it ends before the timer does
	defer cancel()
	unit := "roost-release-" + rand.Text()
	_, err := a.Machine.Run(held, nil, "systemd-run", append(flags, "--quiet", "--collect", "--unit="+unit,
		"--on-active="+holdLimit.String(), "--timer-property=AccuracySec=100ms",
		"--timer-property=RemainAfterElapse=no", "virsh", "--connect", "qemu:///system", release, vm)...)
	if err != nil {
		return err
	}
	holding, cancel := context.WithTimeout(held, freezeLimit)
	defer cancel()
	report, err := a.Machine.Run(holding, nil, "virsh", "--connect", "qemu:///system", hold, vm) // --quiet omits it
	if err != nil {
		err = fmt.Errorf("%w: %v", errNotHeld, err)
	} else if err = take(held, report); held.Err() != nil {
		err = fmt.Errorf("its snapshots took longer than %v", holdLimit)
	}
	ctx, cancel = context.WithTimeout(context.WithoutCancel(ctx), holdLimit)
	defer cancel()
	if _, failure := a.virsh(ctx, "", release, vm); failure != nil {
		return cmp.Or(err, failure) // the timer tries again
	}
	_, _ = a.Machine.Run(ctx, nil, "systemctl", "stop", unit+".timer") // it may have elapsed
	return err
}

func (a *Agent) snapshot(ctx context.Context, order openstack.CaptureOrder) error {
	var group errgroup.Group
	for _, image := range order.Images {
		group.Go(func() error {
			_, err := a.runRBD(ctx, nil, "snap", "create", "--no-progress", image+"@"+order.Snapshot)
			return err
		})
	}
	return group.Wait()
}

// packNVRAM returns the UEFI variables and the TPM state of a VM. One that has never run has none. newer has the
// contents that take the place of local files.
func (a *Agent) packNVRAM(d *definition, newer map[string][]byte) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, n := range d.nvram() {
		content, err := os.ReadFile(filepath.Join("/", a.Root, n.file))
		if newer[n.file] != nil {
			content = newer[n.file]
		} else if os.IsNotExist(err) {
			continue
		} else if err != nil {
			return nil, fmt.Errorf("cannot read its %s: %w", n.what, err)
		}
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		w.Write(content) // a buffer does not fail
		w.Close()
		files[n.backupFile()] = packed.Bytes()
	}
	return files, nil
}
