package main

import (
	"context"
	"errors"
	"fmt"

	"roost/images/disk"
	"roost/updater/luks"
)

var errNoPolicy = errors.New("the release has no signed PCR policy")

func (m *machine) volume() luks.Volume {
	return luks.Volume{Device: m.root.state, Root: sysroot, Env: []string{"DM_DISABLE_UDEV=1"}}
}

// openEncrypted opens an encrypted state partition, or records why it remains sealed.
func (m *machine) openEncrypted() error {
	ctx := context.Background()
	v := m.volume()
	loadCiphers()
	sealed := errNoPolicy
	err := m.duringPhase(func() { sealed = m.con.watchdog.during(func() error { return unseal(ctx, v.Unseal) }) })
	if err != nil || sealed == nil {
		return err
	}
	if !m.record.UsedTPM {
		sealed = fmt.Errorf("%w: %s", luks.ErrRefused, m.record.TPMError)
	}
	if h, err := v.Header(ctx); err == nil && h.Clear {
		if err := m.openConverting(); err == nil || h.Converting { // otherwise its removal was interrupted
			return err
		}
	}
	// A release on trial falls back. The limit is for a counted UKI that is the last one left.
	if m.trial && (m.started.Entry.Left > 0 || m.started.Entry.Done <= 2) {
		return fmt.Errorf("cannot open the state partition: %v", sealed)
	}
	m.con.warn("cannot open the state partition: %v; starting without it", sealed)
	m.record.Sealed = sealed.Error()
	m.record.Refused = errors.Is(sealed, luks.ErrRefused)
	return nil
}

// unseal calls open, and again while the TPM refuses.
func unseal(ctx context.Context, open func(context.Context) error) error {
	refused := func(err error) bool { return errors.Is(err, luks.ErrRefused) }
	return retryTPM(func() error { return open(ctx) }, refused)
}

// loadCiphers loads dm-crypt, and the AES instructions of the CPU if it has them. The kernel cannot load modules by
// itself yet.
func loadCiphers() {
	_ = runInRoot("/usr/sbin/modprobe", "-q", "-a", "dm_crypt", "xts", "aesni_intel", "aes_ce_blk")
}

func (m *machine) openConverting() error {
	m.converting = true
	return m.con.watchdog.during(func() error { return m.volume().OpenClear(context.Background()) })
}

// beginConversion returns the device of the state after its conversion has begun. If that fails, the host runs as
// before.
func (m *machine) beginConversion() (device string, err error) {
	m.con.step("starting to encrypt the state partition")
	loadCiphers()
	switch {
	case !m.record.UsedTPM:
		err = errors.New(m.record.TPMError)
	case ext4Fills(sysroot+m.root.state, m.root.stateSize-disk.StateTail+markBlock):
		err = errors.New("its file system leaves no room for the header; reinstall the host")
	default:
		err = m.con.watchdog.during(func() error { return m.volume().BeginConversion(context.Background()) })
	}
	if err != nil {
		m.con.warn("cannot encrypt the state partition: %v", err)
		m.record.ConvertError = err.Error()
		return m.root.state, m.volume().UndoBeginning()
	}
	return luks.Mapped, m.openConverting()
}
