package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-tpm/legacy/tpm2"

	"roost/images/disk"
	"roost/updater/boot"
	"roost/updater/luks"
)

// policySignature is where systemd-stub puts the signed PCR policy of the UKI.
const policySignature = "/.extra/tpm2-pcr-signature.json"

func (m *machine) volume() luks.Volume {
	return luks.Volume{Device: m.root.state, Root: sysroot, Env: []string{"DM_DISABLE_UDEV=1"}}
}

// duringPhase calls unseal in the only phase for which the PCR policy is signed. Every boot must pass through that
// phase before it reads a file system that is not signed. Otherwise a substituted state partition could run a program
// that enters the phase itself.
func (m *machine) duringPhase(unseal func()) error {
	signature, err := os.ReadFile(policySignature)
	if _, missing := os.Stat(sysroot + "/dev/tpmrm0"); err != nil || missing != nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(sysroot+luks.SignatureFile), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(sysroot+luks.SignatureFile, signature, 0o444); err != nil {
		return err
	}
	if measure("enter-initrd") == nil {
		unseal()
	}
	if measure("leave-initrd") == nil {
		return nil
	}
	time.Sleep(5 * time.Second)                                        // the TPM may still be testing itself
	if err := measure("leave-initrd"); err != nil && hasSecureBoot() { // without it, any system can boot
		return fmt.Errorf("cannot extend PCR 11: %v; if the TPM has failed, turn it off in the firmware", err)
	}
	return nil
}

// measure extends PCR 11 in all banks, as systemd-pcrextend does. That program needs libraries that an image may omit,
// and silently does nothing in some cases.
func measure(phase string) error {
	tpm, err := os.OpenFile(sysroot+"/dev/tpmrm0", os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer tpm.Close()
	return tpm2.PCREvent(tpm, 11, []byte(phase))
}

func hasSecureBoot() bool {
	value, _ := os.ReadFile(sysroot + boot.EFIVars + "/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c")
	return len(value) != 5 || value[4] != 0
}

// openEncrypted opens an encrypted state partition, or records why it remains sealed.
func (m *machine) openEncrypted() error {
	ctx, v, sealed := context.Background(), m.volume(), luks.ErrRefused
	loadCiphers()
	err := m.duringPhase(func() { sealed = m.con.watchdog.during(func() error { return v.Unseal(ctx) }) })
	if err != nil || sealed == nil {
		return err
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
	return nil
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
	if ext4Fills(sysroot+m.root.state, m.root.stateSize-disk.StateTail+markBlock) {
		err = errors.New("its file system leaves no room for the header; reinstall the host")
	} else {
		err = m.con.watchdog.during(func() error { return m.volume().BeginConversion(context.Background()) })
	}
	if err != nil {
		m.con.warn("cannot encrypt the state partition: %v", err)
		m.record.ConvertError = err.Error()
		return m.root.state, m.volume().UndoBeginning()
	}
	return luks.Mapped, m.openConverting()
}
