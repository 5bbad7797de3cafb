package encryption

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"roost/appliance/api"
	"roost/images"
	"roost/images/durable"
	"roost/images/sleep"
	"roost/updater/luks"
)

// Volume is the state partition; luks.Volume implements it.
type Volume interface {
	Encrypted() (bool, error)
	ClearKey() (string, error)
	Header(context.Context) (*luks.Header, error)
	SetRecord(context.Context, json.RawMessage) error
	SetRestarts(context.Context, uint8) error
	AddKey(ctx context.Context, key, next string) error
	RemoveKey(ctx context.Context, key string) error
	RemoveClearKey(ctx context.Context, key string) error
	Enroll(ctx context.Context, key string, b luks.Binding) (luks.Slot, error)
	Wipe(context.Context, luks.Slot) error
}

// Agent maintains the encryption of this host. It implements host.Part and updater.Encryption.
type Agent struct {
	Volume     Volume
	Files      *durable.Dir
	Machine    Machine
	Name, Root string // the host's name, and the site's root certificate
	Running    *images.Signers
	// Fallback returns the signers of the other releases that the host can boot.
	Fallback func() []*images.Signers
	// Settled reports that no trial of a release, of add-ons or of a loader is in progress.
	Settled  func() bool
	Settings func() (Settings, error)
	Store    func(context.Context, api.RecoveryKeys) error
	Convert  func(context.Context) error // starts the unit that encrypts the data, unless it runs
	Failure  string                      // why the initrd did not begin a requested conversion
	Log      *slog.Logger

	status atomic.Pointer[api.Encryption]
	orders atomic.Pointer[orders] // nil until the site has responded

	mu      sync.Mutex // guards the fields below, and the header
	state   state
	phase   api.EncryptionState
	percent int
	applied string // inputs of the last complete round

	credentials string // whether the record has them; see [api.Encryption]
}

type orders struct {
	epoch   int64
	request api.EncryptionRequest
}

// Load reads the state of the agent.
func (a *Agent) Load() error {
	encrypted, err := a.Volume.Encrypted()
	if err != nil {
		return err
	}
	if _, err := durable.ReadJSON(a.Files.Read, stateFile, &a.state); err != nil {
		a.Log.Error("cannot read the keys of the state partition", "error", err) // the host must still run
		a.state = state{}
	}
	switch _, missing := a.Files.Read(luks.RequestFile); {
	case missing != nil && encrypted:
		a.phase = api.Encrypted
	case missing != nil:
		a.phase = api.Unencrypted
	case encrypted:
		a.phase = api.Encrypting
	default:
		a.phase = api.EncryptionPending
	}
	a.publish(nil)
	return nil
}

// Key returns a recovery key that opens the partition. read reads the agent's files.
func Key(read func(string) ([]byte, error)) (string, error) {
	var s state
	if _, err := durable.ReadJSON(read, stateFile, &s); err != nil || len(s.Keys) == 0 {
		return "", errNoKey
	}
	return s.Keys[0], nil
}

var errNoKey = errors.New("the host has lost its copy of the recovery key; reinstall it")

// save stores a changed copy of the state.
func (a *Agent) save(change func(*state)) error {
	next := a.state
	next.Keys = slices.Clone(next.Keys)
	next.Slots = slices.Clone(next.Slots)
	change(&next)
	text, _ := json.Marshal(next) // it has only strings
	if before, _ := json.Marshal(a.state); string(before) == string(text) {
		return nil
	}
	if err := a.Files.Write(stateFile, text); err != nil {
		return err
	}
	a.state = next
	return nil
}

// Status returns the result of the last round.
func (a *Agent) Status() *api.Encryption { return a.status.Load() }

// Report adds the status.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	r.Encryption = a.Status()
	return nil
}

// Apply takes the site's request for the next round.
func (a *Agent) Apply(_ context.Context, o *api.Orders) error {
	a.orders.Store(&orders{epoch: o.Epoch, request: *cmp.Or(o.Encryption, &api.EncryptionRequest{})})
	return nil
}

// Run calls Reconcile until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	for {
		pause := 5 * time.Second
		if err := a.Reconcile(ctx); err != nil && ctx.Err() == nil {
			a.Log.Error("cannot maintain the encryption of the state partition, retrying", "error", err)
			pause = 30 * time.Second
		}
		if !sleep.Aligned(ctx, pause) {
			return nil
		}
	}
}

// Reconcile carries out the site's request, and updates the header. It runs no program unless an input has changed.
func (a *Agent) Reconcile(ctx context.Context) (err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer func() { a.publish(err) }()
	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()
	if a.phase == api.Encrypting || a.phase == api.Encrypted {
		err = a.maintain(ctx)
	}
	o := a.orders.Load()
	if o == nil || o.request.ID == "" || o.request.ID == a.state.Done {
		return err
	}
	if err := a.carryOut(ctx, o.request.Action); err != nil {
		return err
	}
	return cmp.Or(a.save(func(s *state) { s.Done = o.request.ID }), err)
}

// stepTimeout allows for a TPM that takes minutes to create its storage key.
const stepTimeout = 10 * time.Minute

func (a *Agent) publish(err error) {
	status := &api.Encryption{State: a.phase, Blocker: a.Machine.Blocker, Done: a.state.Done, Error: a.Failure}
	status.Credentials = a.credentials
	status.Bridge = bridgeOf(a.state.Slots)
	switch a.phase {
	case api.Unencrypted:
		status.Blocker = a.conversionBlocker()
	case api.Encrypting:
		status.Percent = a.percent
	}
	if err != nil {
		status.Error = api.Sanitize(err.Error(), 500)
	}
	a.status.Store(status)
}

// unsupported explains a release for which canOpen is false.
const unsupported = "cannot open an encrypted state partition; that needs a build with Roost 0.4, a current lock " +
	"and a key set with a policy key"

func (a *Agent) conversionBlocker() string {
	switch {
	case a.Machine.Blocker != "":
		return a.Machine.Blocker
	case !canOpen(a.Running):
		return "its release " + unsupported
	case slices.ContainsFunc(a.Fallback(), func(s *images.Signers) bool { return !canOpen(s) }):
		return "its fallback release cannot open an encrypted state partition; update the host once more"
	}
	return ""
}

func (a *Agent) carryOut(ctx context.Context, action api.EncryptionAction) error {
	switch {
	case action == api.Encrypt && a.phase == api.Unencrypted:
		return a.requestConversion(ctx)
	case action == api.OpenBridge:
		return a.openBridge(ctx, "a change of the firmware")
	case action == api.NewRecoveryKey && a.phase == api.Encrypted:
		if len(a.state.Keys) == 1 {
			if err := a.save(func(s *state) { s.Keys = append(s.Keys, newKey()) }); err != nil {
				return err
			}
		}
		return a.maintain(ctx)
	case (action == api.IncludeCredentials || action == api.OmitCredentials) && a.phase == api.Encrypted:
		if err := a.permitCredentials(action == api.IncludeCredentials); err != nil {
			return err
		}
		return a.maintain(ctx)
	}
	return nil
}

func (a *Agent) requestConversion(ctx context.Context) error {
	blocker := a.conversionBlocker()
	if !a.Settled() {
		blocker = "an update is in progress"
	}
	if blocker != "" {
		return fmt.Errorf("cannot encrypt the state partition: %s", blocker)
	}
	next := a.state
	if err := next.generate(); err != nil {
		return err
	}
	if err := a.save(func(s *state) { *s = next }); err != nil {
		return err
	}
	if err := a.storeKeys(ctx); err != nil {
		return err
	}
	if err := a.Files.Write(luks.RequestFile, nil); err != nil {
		return err
	}
	a.phase = api.EncryptionPending
	return nil
}

func (a *Agent) storeKeys(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	keys, err := a.state.recoveryKeys()
	if err == nil {
		err = a.Store(ctx, keys)
	}
	if err != nil {
		return fmt.Errorf("cannot store the recovery key at the site: %w", err)
	}
	return nil
}

// Accept implements updater.Encryption.
func (a *Agent) Accept(next *images.Signers) error {
	switch s := a.Status(); {
	case s.State == api.Unencrypted:
	case !canOpen(next):
		return errors.New("it " + unsupported)
	case s.State == api.Encrypting:
		return errors.New("the state partition is still being encrypted; roost host show has the progress")
	case s.State == api.Encrypted && s.Blocker != "" && s.Bridge == "" && !a.Machine.InitrdBlocks:
		return fmt.Errorf("the TPM would not open the state partition, because %s; if the next boot fixes that, "+
			"run roost host encrypt %s --bridge", s.Blocker, a.Name)
	}
	return nil
}

// Prepare implements updater.Encryption.
func (a *Agent) Prepare(ctx context.Context, next *images.Signers, arguments string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if err := a.Accept(next); err != nil || a.phase != api.Encrypted {
		return err
	}
	defer a.publish(nil)
	running := cmp.Or(a.Running, &images.Signers{})
	reason := "another Secure Boot key"
	if a.Machine.InitrdBlocks {
		reason = "an initrd that can use the TPM"
	}
	return a.enroll(ctx, planned(a.Machine, a.state.Slots, running, next, arguments),
		cmp.Or(bridgeOf(a.state.Slots), reason))
}

// Bridge lets the next boot open the partition with any firmware settings. reason is a noun phrase.
func (a *Agent) Bridge(ctx context.Context, reason string) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	defer a.publish(nil)
	return a.openBridge(ctx, reason)
}

func (a *Agent) openBridge(ctx context.Context, reason string) error {
	if a.phase == api.Encrypting { // no key slot can be added yet
		return a.save(func(s *state) {
			s.BridgeBoot = a.Machine.Boot
			s.BridgeReason = reason
		})
	} else if a.phase != api.Encrypted {
		return nil
	}
	return a.enroll(ctx, bridges(a.state.Slots, a.Running), reason)
}
