package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-tpm/legacy/tpm2"

	"roost/images/uki"
	"roost/updater/boot"
	"roost/updater/luks"
)

const (
	// policySignature is where systemd-stub puts the signed PCR policy of the UKI.
	policySignature = "/.extra/tpm2-pcr-signature.json"

	tpmDevice = "/dev/tpmrm0"
	tpmWait   = 10 * time.Second
	kernelPCR = 11
)

var (
	errNoTPM = errors.New("the initrd has found no TPM; if that repeats, add its driver and that of its bus to " +
		"kernel.initrdModules in the recipe")
	errOtherImage = errors.New("PCR 11 does not match this release, as after another one has failed to start; " +
		"restart the machine")
)

// awaitTPM waits for the device of a TPM that the firmware has used. One on an SPI or I2C bus appears only after that.
func (m *machine) awaitTPM() {
	if !(boot.Variables{Dir: boot.EFIVars}).Measured() {
		return
	}
	for deadline := time.Now().Add(tpmWait); time.Now().Before(deadline); time.Sleep(200 * time.Millisecond) {
		if _, err := os.Stat(tpmDevice); err == nil {
			return
		}
		m.loadForDevices()
	}
}

// duringPhase calls unseal in the only phase for which the PCR policy is signed, and records whether the TPM was
// usable. Every boot must pass through that phase before it reads a file system that is not signed. Otherwise a
// substituted state partition could run a program that enters the phase itself.
func (m *machine) duringPhase(unseal func()) error {
	if _, err := os.Stat(sysroot + tpmDevice); err != nil {
		m.record.TPMError = errNoTPM.Error()
		return nil
	}
	// An installer without a policy also enters the phase, because it may install a release that has one.
	signature, _ := os.ReadFile(policySignature)
	if err := publishSignature(signature); err != nil {
		return err
	}
	t := tpm{open: func() (io.ReadWriteCloser, error) { return os.OpenFile(sysroot+tpmDevice, os.O_RDWR, 0) }}
	if err := t.enterPhase(signature); err != nil {
		m.con.warn("%v", err)
		m.record.TPMError = err.Error()
	} else {
		m.record.UsedTPM = true
	}
	if m.record.UsedTPM && signature != nil {
		unseal()
	}
	err := t.extend("leave-initrd")
	if err != nil && signature != nil && hasSecureBoot() { // without it, any system can boot
		return fmt.Errorf("%v; if the TPM has failed, turn it off in the firmware", err)
	}
	return nil
}

// publishSignature puts the signed policy, if there is one, where cryptsetup finds it.
func publishSignature(signature []byte) error {
	if signature == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(sysroot+luks.SignatureFile), 0o755); err != nil {
		return err
	}
	return os.WriteFile(sysroot+luks.SignatureFile, signature, 0o444)
}

func hasSecureBoot() bool {
	value, _ := os.ReadFile(sysroot + boot.EFIVars + "/SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c")
	return len(value) != 5 || value[4] != 0
}

// tpm is a TPM 2.0. Each command has its own connection, so that it cannot receive a late response to another.
type tpm struct {
	open func() (io.ReadWriteCloser, error)
}

// enterPhase enters the phase of the signed policy, which may be nil, and checks that PCR 11 then satisfies it.
// systemd-stub extends that PCR before it starts the kernel, and only a reset clears it.
func (t tpm) enterPhase(signature []byte) error {
	if err := t.extend("enter-initrd"); err != nil {
		return err
	}
	// A PCR that cannot be read proves nothing, and cryptsetup has the last word.
	if value, err := t.read(); err == nil && signature != nil && !uki.PolicyAccepts(signature, value) {
		return errOtherImage
	}
	return nil
}

// extend extends PCR 11 in all banks, as systemd-pcrextend does. That program needs libraries that an image may omit,
// and silently does nothing in some cases. If only a response was lost, the PCR is extended twice, and opens nothing.
func (t tpm) extend(phase string) error {
	err := retryTPM(func() error {
		device, err := t.open()
		if err != nil {
			return err
		}
		defer device.Close()
		return tpm2.PCREvent(device, kernelPCR, []byte(phase))
	}, func(error) bool { return true })
	if err != nil {
		return fmt.Errorf("the TPM has failed to extend PCR 11: %v", err)
	}
	return nil
}

// read returns PCR 11 of the SHA-256 bank.
func (t tpm) read() ([]byte, error) {
	device, err := t.open()
	if err != nil {
		return nil, err
	}
	defer device.Close()
	return tpm2.ReadPCR(device, kernelPCR, tpm2.AlgSHA256)
}

// retryTPM repeats a use of the TPM, which may still be testing itself, after transient errors. It returns the last.
func retryTPM(use func() error, transient func(error) bool) error {
	err := use()
	for _, pause := range []time.Duration{time.Second, 5 * time.Second} {
		if err == nil || !transient(err) {
			break
		}
		time.Sleep(pause)
		err = use()
	}
	return err
}
