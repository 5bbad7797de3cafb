package software

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/trust"
	"roost/images/durable"
	"roost/updater"
)

// keysFile holds the release keys of the last orders, for an update that resumes before the first report.
const keysFile = "release-keys.json"

// KeyAgent maintains the release keys that this host accepts, and reports them with the keys of its firmware.
type KeyAgent struct {
	Image      []*ecdsa.PublicKey // release keys of the running image
	Root       string             // the site's root certificate in PEM
	Files      Files
	Engine     *updater.Updater
	Reconcile  func(source string, conditions []api.Condition)
	Host, Name string // ID and name of the host
	Log        *slog.Logger

	wake chan struct{}

	mu       sync.Mutex // guards the fields below
	changes  []*api.ReleaseKey
	saved    []byte        // changes, as keysFile has them
	inputs   string        // state of the update and of the loader in the last report
	firmware *api.HostKeys // nil until it has been read
}

// Load reads the agent's persistent state. It must be called first.
func (a *KeyAgent) Load() {
	a.wake = make(chan struct{}, 1)
	if _, err := durable.ReadJSON(a.Files.Read, keysFile, &a.changes); err != nil {
		a.Log.Warn("cannot read the site's release keys, waiting for its orders", "error", err)
		return
	}
	a.saved, _ = json.Marshal(a.changes)
}

// Trusted returns the keys that may sign this host's updates.
func (a *KeyAgent) Trusted() []*ecdsa.PublicKey {
	a.mu.Lock()
	defer a.mu.Unlock()
	return trust.ReleaseKeys(a.Image, a.changes, a.Root, time.Now())
}

// Set takes the release keys of the orders. The next call retries if they cannot be stored.
func (a *KeyAgent) Set(changes []*api.ReleaseKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.changes = changes
	data, err := json.Marshal(changes)
	if err == nil && !slices.Equal(data, a.saved) {
		err = a.Files.Write(keysFile, data)
	}
	if err != nil {
		a.Log.Warn("cannot store the site's release keys", "error", err)
		return
	}
	a.saved = data
}

// Report adds the keys to a report that already has the status of the update and of the loader. The EFI system
// partitions are mounted only after one of those has changed.
func (a *KeyAgent) Report(_ context.Context, r *api.Report) error {
	ids := keyIDs(a.Trusted()...)
	a.mu.Lock()
	defer a.mu.Unlock()
	s := &r.Software
	if inputs := fmt.Sprint(s.Phase, s.Attempted, s.Retired, s.Loader); inputs != a.inputs && !s.Updating() {
		a.inputs = inputs
		select {
		case a.wake <- struct{}{}:
		default:
		}
	}
	if a.Engine.SecureBoot == nil || a.firmware != nil {
		s.Keys = new(*cmp.Or(a.firmware, &api.HostKeys{}))
		s.Keys.Release = ids
	}
	return nil
}

// Run reads the firmware and the boot files when Report requests it, until ctx ends.
func (a *KeyAgent) Run(ctx context.Context) error {
	var retry <-chan time.Time
	for a.Engine.SecureBoot != nil {
		select {
		case <-ctx.Done():
			return nil
		case <-a.wake:
		case <-retry:
		}
		retry = nil
		if a.read(ctx) != nil {
			retry = time.After(10 * time.Minute)
		}
	}
	return nil
}

func (a *KeyAgent) read(ctx context.Context) error {
	keys, keysErr := a.Engine.SecureBoot.Keys()
	files, filesErr := a.Engine.SecureBoot.Files(ctx)
	out := &api.HostKeys{
		Enforced: keys.Enforced, KEK: keys.KEK, DB: keys.DB, DBX: keys.DBX, MOK: keys.MOK,
		Loaders: files.Loaders, Kernels: files.Kernels, Rescue: files.Rescue,
	}
	err := cmp.Or(keysErr, filesErr)
	if err != nil {
		out.Error = err.Error()
	}
	a.mu.Lock()
	a.firmware = out
	a.mu.Unlock()
	var conditions []api.Condition
	if skipped := a.Engine.SkippedKeyUpdate(keys); skipped != nil {
		conditions = append(conditions, api.Condition{
			Kind: "boot-keys-outdated", Entity: "host/" + a.Host, Severity: api.Warning,
			Text: a.Name + ": " + skipped.Error(), Next: "roost host show " + a.Name,
		})
	}
	a.Reconcile("keys", conditions)
	return err
}
