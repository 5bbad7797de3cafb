package luks

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf16"
)

// SignatureFile is where systemd's programs look for the signed PCR policy of the running UKI.
const SignatureFile = "/run/systemd/tpm2-pcr-signature.json"

// PCRs are values in the SHA-256 bank of a TPM, in hexadecimal.
type PCRs struct {
	SecureBoot string `json:"7"`  // its state and keys, and the signers of all that has booted
	Arguments  string `json:"12"` // kernel arguments and credentials from outside the UKI
	Shim       string `json:"14"` // its machine owner keys
}

// Binding is the condition on which the TPM opens a key slot.
type Binding struct {
	Policy string `json:"policy"` // PEM public key that has signed the PCR policy of the UKI
	PCRs   PCRs   `json:"pcrs,omitzero"`
}

// IsBridge reports whether the binding accepts any firmware settings. It then protects only against a removed disk.
func (b Binding) IsBridge() bool { return b.PCRs == PCRs{} }

// ReadPCRs returns the present values of the machine below root, or why it cannot seal a key.
func ReadPCRs(root string) (p PCRs, err error) {
	read := func(name string) string {
		text, _ := os.ReadFile(filepath.Join("/", root, "sys/class/tpm/tpm0", name))
		return strings.ToLower(strings.TrimSpace(string(text)))
	}
	if read("tpm_version_major") != "2" {
		return p, errors.New("the machine has no TPM 2.0, or it is off")
	}
	p = PCRs{SecureBoot: read("pcr-sha256/7"), Arguments: read("pcr-sha256/12"), Shim: read("pcr-sha256/14")}
	if strings.Trim(p.SecureBoot, "0f") == "" || p.Arguments == "" || p.Shim == "" {
		return PCRs{}, errors.New("the firmware does not use the SHA-256 bank of the TPM")
	}
	return p, nil
}

// WithArguments returns the values for a boot whose add-ons have these kernel arguments. systemd-stub measures them as
// one string in UTF-16, with its terminator (cmdline_append_and_measure_addons in stub.c).
func (p PCRs) WithArguments(line string) PCRs {
	var value [sha256.Size]byte
	if line != "" {
		text, _ := binary.Append(nil, binary.LittleEndian, utf16.Encode([]rune(line+"\x00"))) // its size is fixed
		event := sha256.Sum256(text)
		value = sha256.Sum256(append(value[:], event[:]...))
	}
	p.Arguments = hex.EncodeToString(value[:])
	return p
}

// Enroll adds a key slot for a binding that has none.
func (v Volume) Enroll(ctx context.Context, key string, b Binding) (Slot, error) {
	before, err := v.Header(ctx)
	if err != nil {
		return Slot{}, err
	}
	values := ""
	if p := b.PCRs; !b.IsBridge() {
		values = fmt.Sprintf("7:sha256=%s+12:sha256=%s+14:sha256=%s", p.SecureBoot, p.Arguments, p.Shim)
	}
	_, err = v.run(ctx, []string{key, b.Policy}, cryptenroll, "--unlock-key-file="+input(0), "--tpm2-device=auto",
		"--tpm2-public-key="+input(1), "--tpm2-public-key-pcrs=11", "--tpm2-pcrs="+values, "--tpm2-pcrlock=", v.Device)
	if err != nil {
		return Slot{}, err
	}
	after, err := v.Header(ctx)
	if err != nil {
		return Slot{}, err
	}
	for _, s := range after.Slots {
		if !slices.Contains(before.Slots, s) {
			return s, nil
		}
	}
	return Slot{}, errors.New("cannot enroll the TPM: another key slot has the same policy")
}

// Wipe removes a key slot of the TPM.
func (v Volume) Wipe(ctx context.Context, s Slot) error {
	_, err := v.run(ctx, nil, cryptenroll, "--wipe-slot="+s.keyslot, v.Device)
	return err
}
