package api

import (
	"fmt"
	"time"
)

// Resets is the feature of a host that can erase its disks, which a container cannot. See [Report.Supports].
const Resets = "reset"

// EncryptionState is the state of the encryption of a host's state partition.
type EncryptionState string

// The states of a conversion, in order.
const (
	Unencrypted       EncryptionState = "unencrypted"
	EncryptionPending EncryptionState = "pending" // the conversion starts with the next boot
	Encrypting        EncryptionState = "encrypting"
	Encrypted         EncryptionState = "encrypted"
)

// Encryption is the status of the encryption of a host's state partition.
type Encryption struct {
	// State of the partition; pending means that its conversion starts with the next boot.
	State   EncryptionState `json:"state" enum:"unencrypted,pending,encrypting,encrypted"`
	Percent int             `json:"percent,omitempty"` // progress of a conversion
	// Reason why an unencrypted host cannot be converted, or an encrypted one cannot seal its key to the TPM.
	Blocker string `json:"blocker,omitempty"`
	// Reason for a key slot that accepts any firmware settings; absent if there is none.
	Bridge string `json:"bridge,omitempty"`
	Error  string `json:"error,omitempty"` // error of the last step, which the host retries
	Done   string `json:"done,omitempty"`  // ID of the last completed request
	// Whether the LUKS header has the host's credentials for 802.1X and the proxy; absent if it needs none. They are
	// also omitted while that is undecided, which means that no admin has chosen.
	Credentials string `json:"credentials,omitempty" enum:"included,omitted,undecided"`
}

// The values of [Encryption].Credentials.
const (
	CredentialsIncluded  = "included"
	CredentialsOmitted   = "omitted"
	CredentialsUndecided = "undecided"
)

// String describes the status, which may be nil.
func (e *Encryption) String() string {
	if e == nil {
		return "not supported"
	}
	text := string(e.State)
	switch e.State {
	case EncryptionPending:
		text = "starts with the next boot"
	case Encrypting:
		text = fmt.Sprintf("encrypting, %d%%", e.Percent)
	}
	if e.Bridge != "" {
		text += ", with a bridge for " + e.Bridge
	}
	switch e.Credentials {
	case CredentialsIncluded:
		text += "; its network credentials are readable in the LUKS header"
	case CredentialsOmitted, CredentialsUndecided:
		text += "; while sealed, it has no credentials for 802.1X or the proxy"
	}
	for _, detail := range []string{e.Blocker, e.Error} {
		if detail != "" {
			text += "; " + detail
		}
	}
	return text
}

// EncryptionAction is the action of an [EncryptionRequest].
type EncryptionAction string

// The actions.
const (
	Encrypt        EncryptionAction = "encrypt"
	OpenBridge     EncryptionAction = "bridge"
	NewRecoveryKey EncryptionAction = "new-recovery-key"

	IncludeCredentials EncryptionAction = "include-credentials"
	OmitCredentials    EncryptionAction = "omit-credentials"
)

// EncryptionRequest is an admin's request to change the encryption of a host.
type EncryptionRequest struct {
	// Convert the partition at the next boot, let that boot unseal with any firmware settings, replace the recovery
	// key, or choose whether the LUKS header has the credentials for 802.1X and the proxy.
	Action EncryptionAction `json:"action" enum:"encrypt,bridge,new-recovery-key,include-credentials,omit-credentials"`
	// The admin has the site's root key. A controller is converted only then, because its site may be down with it.
	HasRootKey bool `json:"hasRootKey,omitempty"`
	DryRun     bool `json:"dryRun,omitempty"` // change nothing, and only check the request

	ID   string    `json:"id,omitempty"`  // ID of the request, on which the host acts once; set by the server
	Time time.Time `json:"time,omitzero"` // time of the request; set by the server
}

// RecoveryKeys opens the state partition of one host.
type RecoveryKeys struct {
	Keys     []string `json:"keys"`     // LUKS passphrases: one, or the old and the new one during a replacement
	Identity string   `json:"identity"` // public key with which the host asks for them
}

// SealedHost is a host whose TPM has not released the key of its state partition. A copy of its disk can make the same
// statements.
type SealedHost struct {
	Name       string `json:"name"`             // host name
	Reason     string `json:"reason"`           // probable cause
	Model      string `json:"model,omitempty"`  // vendor and product of the machine
	Serial     string `json:"serial,omitempty"` // its serial number
	SecureBoot string `json:"secureBoot"`       // state of Secure Boot
	Escrow     []byte `json:"escrow,omitempty"` // its recovery keys, encrypted for the site's root key

	Address     string `json:"address,omitempty"`     // address at which it responds; set by the caller
	Fingerprint string `json:"fingerprint,omitempty"` // its recovery identity, as on its screen; likewise
}

// RecoverRequest is a request to send a sealed host its recovery key.
type RecoverRequest struct {
	Address string `json:"address,omitempty"` // IP address of the host; the default is those that it last reported
	DryRun  bool   `json:"dryRun,omitempty"`  // only return the host's description
}
