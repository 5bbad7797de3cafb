package encryption

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images"
	"roost/images/disk"
	"roost/updater/install"
	"roost/updater/luks"
)

// FormatterFor returns the formatter for the state partition of a new host. settings are for its [Record], and sector
// is the logical sector size of its disk, or 0.
func FormatterFor(
	m Machine, a *api.Assignment, release *images.Signers, settings json.RawMessage, sector int,
) (install.Formatter, error) {
	if m.Blocker == "" && !canOpen(release) {
		m.Blocker = "the release " + unsupported
	}
	switch {
	case m.Blocker != "" && a.Config.DiskEncryption == spec.EncryptionRequired:
		return nil, fmt.Errorf("cannot install, because diskEncryption is required: %s", m.Blocker)
	case m.Blocker != "" || !a.Config.EncryptsDisks():
		return install.Ext4{}, nil
	}
	sector = max(sector, 512)
	return &formatter{machine: m, assignment: a, policy: release.Policy, settings: settings, sector: sector}, nil
}

// formatter creates an encrypted state partition, so that the host's keys are never on the disk in the clear.
type formatter struct {
	machine    Machine
	assignment *api.Assignment
	policy     string
	settings   json.RawMessage
	sector     int
}

// Format implements install.Formatter.
func (f *formatter) Format(ctx context.Context, device string, offset, size int64, files []install.File) (err error) {
	cleanup := context.WithoutCancel(ctx)
	// Flash memory then drops the data of an earlier installation. Other disks do not support it.
	_, _ = linux.Machine{}.Run(ctx, nil, "blkdiscard", "--force", "--offset="+strconv.FormatInt(offset, 10),
		"--length="+strconv.FormatInt(size, 10), device)
	loop, err := linux.Machine{}.Run(ctx, nil, "losetup", "--find", "--show", "--offset="+strconv.FormatInt(offset, 10),
		"--sizelimit="+strconv.FormatInt(size+disk.StateTail, 10), "--sector-size="+strconv.Itoa(f.sector), device)
	if err != nil {
		return err
	}
	v := luks.Volume{Device: strings.TrimSpace(string(loop))}
	defer func() {
		_, detached := linux.Machine{}.Run(cleanup, nil, "losetup", "--detach", v.Device)
		err = errors.Join(err, detached)
	}()
	s, err := f.writeHeader(ctx, v)
	if err == nil {
		err = v.Open(ctx, s.Keys[0])
	}
	if err != nil {
		return fmt.Errorf("cannot encrypt the state partition: %w; clear the TPM in the firmware, or set "+
			"diskEncryption to off", err)
	}
	text, _ := json.Marshal(s) // it has only strings
	own := install.File{Path: strings.TrimPrefix(linux.StateDir, "var/") + "/" + stateFile, Mode: 0o600, Data: text}
	return errors.Join(install.Ext4{}.Format(ctx, luks.Mapped, 0, size, append(files, own)), v.Close(cleanup))
}

// writeHeader enrolls a bridge, because the firmware may measure a boot from the disk differently.
func (f *formatter) writeHeader(ctx context.Context, v luks.Volume) (s state, err error) {
	if err := s.generate(); err != nil {
		return s, err
	}
	record, err := s.record(f.assignment.Name, f.assignment.Root, f.settings, f.machine.PCRs)
	if err != nil {
		return s, err
	}
	if err := v.Format(ctx, s.Keys[0], f.sector); err != nil {
		return s, err
	}
	if err := v.SetRecord(ctx, record); err != nil {
		return s, err
	}
	bridge := luks.Binding{Policy: f.policy}
	created, err := v.Enroll(ctx, s.Keys[0], bridge)
	s.Slots = []slot{{ID: created.ID, Binding: bridge, Reason: "the installation"}}
	return s, err
}
