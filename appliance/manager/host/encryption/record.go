package encryption

import (
	"crypto/ecdsa"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/linux"
	"roost/appliance/trust"
	"roost/images"
	"roost/updater/luks"
)

// stateFile holds the state of the agent. It is on the partition that its keys open.
const stateFile = "encryption.json"

type state struct {
	Keys     []string `json:"keys,omitempty"`     // recovery keys; the last replaces the one before it
	Identity string   `json:"identity,omitempty"` // private key, PEM
	Slots    []slot   `json:"slots,omitempty"`
	Done     string   `json:"done,omitempty"` // ID of the last completed request

	Recorded images.Digest `json:"recorded,omitempty"` // digest of the content of the last [Record]

	// The boot that has requested a bridge during the conversion, and its reason.
	BridgeBoot   string `json:"bridgeBoot,omitempty"`
	BridgeReason string `json:"bridgeReason,omitempty"`
}

// generate gives a state its keys, unless it has them.
func (s *state) generate() error {
	if len(s.Keys) > 0 {
		return nil
	}
	key, err := certificate.NewKey()
	if err != nil {
		return err
	}
	text, err := trust.EncodeKey(key)
	s.Keys = []string{newKey()}
	s.Identity = string(text)
	return err
}

// newKey returns a recovery key in the format of systemd-cryptenroll: 256 bits, in letters that are at the same place
// on most keyboards.
func newKey() string {
	const modhex = "cbdefghijklnrtuv"
	groups := make([]string, 8)
	for i := range groups {
		group := make([]byte, 8)
		rand.Read(group) // never fails
		for j, b := range group {
			group[j] = modhex[b%16]
		}
		groups[i] = string(group)
	}
	return strings.Join(groups, "-")
}

func (s *state) recoveryKeys() (api.RecoveryKeys, error) {
	identity, err := trust.ParseKey([]byte(s.Identity))
	if err != nil {
		return api.RecoveryKeys{}, err
	}
	return api.RecoveryKeys{Keys: s.Keys, Identity: trust.ShowKey(&identity.PublicKey)}, nil
}

// Record is what a host needs while its state is sealed. It is in the LUKS header, where anyone with the disk can read
// and change it.
type Record struct {
	Schema   int             `json:"schema"` // 1
	Name     string          `json:"name"`
	Identity string          `json:"identity"` // private key, PEM; it gives no access to the site
	Escrow   []byte          `json:"escrow"`   // see [trust.OpenEscrow]
	Settings json.RawMessage `json:"settings"` // network and hub, as on an installation medium
	PCRs     luks.PCRs       `json:"pcrs"`     // PCRs of the last boot, to explain a refusal
}

// record returns the record for the header. root is the site's root certificate, PEM.
func (s *state) record(name, root string, settings json.RawMessage, pcrs luks.PCRs) ([]byte, error) {
	keys, err := s.recoveryKeys()
	if err != nil {
		return nil, err
	}
	escrow, err := trust.SealEscrow(trust.Escrow{Name: name, RecoveryKeys: keys}, root)
	if err != nil {
		return nil, err
	}
	return json.Marshal(Record{Schema: 1, Name: name, Identity: s.Identity, Escrow: escrow, Settings: settings,
		PCRs: pcrs})
}

// ParseRecord parses the record of a header, and its identity.
func ParseRecord(text []byte) (*Record, *ecdsa.PrivateKey, error) {
	r := &Record{}
	if json.Unmarshal(text, r) != nil {
		return nil, nil, errors.New("cannot read the recovery record: the LUKS header has none")
	}
	identity, err := trust.ParseKey([]byte(r.Identity))
	if err != nil {
		return nil, nil, fmt.Errorf("cannot read the recovery record: %w", err)
	}
	return r, identity, nil
}

// Explain returns the probable reason why a boot is sealed.
func (r *Record) Explain(m Machine, boot *linux.Boot) string {
	switch {
	case !boot.Refused:
		return boot.Sealed
	case m.Blocker != "":
		return m.Blocker
	case m.PCRs.SecureBoot != r.PCRs.SecureBoot || m.PCRs.Shim != r.PCRs.Shim:
		return "the Secure Boot keys, the firmware or the hardware have changed"
	case m.PCRs.Arguments != r.PCRs.Arguments:
		return "the kernel has other arguments"
	}
	detail := strings.TrimPrefix(boot.Sealed, luks.ErrRefused.Error()+": ") // a client shows 200 bytes
	return "the TPM was cleared or has failed, or the disk is in another machine (" + detail + ")"
}
