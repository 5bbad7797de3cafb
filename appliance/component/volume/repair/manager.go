package repair

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component"
	"roost/appliance/component/volume/health"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	maxRecords = 50
	maxError   = 500 // bytes
)

var volumeName = regexp.MustCompile(`^\w[\w.-]{0,79}/\w[\w.-]{0,79}$`)

// records holds the repairs by the names of their snapshots, which sort by time.
func records() store.Table[api.VolumeRepair] { return store.TableOf[api.VolumeRepair]("volume-repair") }

// Manager keeps the site's repairs.
type Manager struct {
	store *store.Store
	polls *poll.Server[*api.VolumeRepair, orders]

	publishing sync.Mutex // keeps older orders from replacing newer ones
}

// New returns a manager.
func New(s *store.Store) *Manager {
	return &Manager{store: s, polls: poll.NewServer[*api.VolumeRepair, orders]()}
}

// Run runs while this controller is active.
func (m *Manager) Run(ctx context.Context) error {
	if epoch, err := m.store.Epoch(ctx); err == nil { // otherwise another controller is active already
		m.polls.Reset(epoch)
		<-ctx.Done()
		m.polls.Reset(0)
	}
	return nil
}

// List returns the recent repairs.
func (m *Manager) List(ctx context.Context) (*api.VolumeRepairs, error) {
	out := &api.VolumeRepairs{}
	return out, m.store.View(ctx, func(tx *store.Tx) error {
		out.Items = []api.VolumeRepair{}
		for _, r := range records().Scan(tx) {
			out.Items = append(out.Items, *r)
		}
		return nil
	})
}

// Request starts the repair of a volume, or returns the one in progress unless its host is lost.
func (m *Manager) Request(ctx context.Context, by store.Actor, volume string) (out *api.VolumeRepair, err error) {
	if !volumeName.MatchString(volume) {
		return nil, api.Invalid.Errorf("cannot repair volume %.200q: want POOL/IMAGE, as in its alarm", volume)
	}
	_, err = m.store.Update(ctx, func(tx *store.Tx) error {
		all := records().List(tx)
		for i, r := range all {
			if r.State != api.Running && i <= len(all)-maxRecords {
				records().Delete(tx, r.Snapshot)
			}
			if r.State != api.Running || r.Volume != volume {
				continue
			}
			if m.isReachable(store.Hosts().Get(tx, r.Host)) {
				out = r
				return nil
			}
			end(tx, r, &api.VolumeRepair{Error: r.HostName + " does not respond"})
		}
		h, err := m.choose(tx, volume)
		if err != nil {
			return err
		}
		out = &api.VolumeRepair{
			Volume: volume, Snapshot: health.SnapshotPrefix + tx.NextID(),
			Host: h.ID, HostName: h.Name, State: api.Running, Started: tx.Now(),
		}
		records().PutAs(tx, out.Snapshot, out)
		tx.Audit(by, "repair volume", "volume/"+volume, "on "+h.Name+", after the snapshot "+out.Snapshot)
		return nil
	})
	if err != nil {
		return nil, err
	}
	_ = m.publish(ctx, out.Host) // otherwise the host's next request does
	return out, nil
}

// isReachable reports whether a host polls, which it does only if its release can repair volumes.
func (m *Manager) isReachable(h *api.Host) bool {
	return h != nil && h.Availability != api.Offline && time.Since(m.polls.Statuses()[h.ID].At) < 2*poll.Interval
}

// choose returns a host that gets the key of a volume's pool, and prefers an available one.
func (m *Manager) choose(tx *store.Tx, volume string) (*api.Host, error) {
	hosts := slices.DeleteFunc(store.Hosts().List(tx), func(h *api.Host) bool {
		return !m.isReachable(h) || !getsKey(tx, h, volume)
	})
	if len(hosts) == 0 {
		return nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot repair volume " + volume + ": no host that is online can repair it",
			Hint: "check the pool's name and roost host list",
		}
	}
	available := slices.IndexFunc(hosts, func(h *api.Host) bool { return h.Availability == api.Available })
	return hosts[max(0, available)], nil
}

func getsKey(tx *store.Tx, h *api.Host, volume string) bool {
	switch host := component.HostRequester(tx, h); {
	case host.Config == nil:
		return false
	case isOfService(volume):
		return host.MountsGroupVolumes()
	default:
		return host.MountsPodVolumes()
	}
}

func isOfService(volume string) bool { return strings.HasPrefix(volume, spec.ServicePool+"/") }

func end(tx *store.Tx, r, result *api.VolumeRepair) {
	r.State, r.Ended, r.Error = api.Failed, tx.Now(), api.Sanitize(result.Error, maxError)
	if r.Output = result.Output[max(0, len(result.Output)-health.MaxOutput):]; result.State == api.Done {
		r.State = api.Done
	}
	records().PutAs(tx, r.Snapshot, r)
}

// Serve serves a request of [Topic].
func (m *Manager) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	var result *api.VolumeRepair
	if json.Unmarshal(in.Status, &result) == nil && result != nil {
		_, err := m.store.Update(ctx, func(tx *store.Tx) error {
			if r := records().Get(tx, result.Snapshot); r.Is(result) && r.Host == host && r.State == api.Running {
				end(tx, r, result)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	if err := m.publish(ctx, host); err != nil {
		return nil, err
	}
	return m.polls.Serve(ctx, host, in)
}

func (m *Manager) publish(ctx context.Context, host string) error {
	m.publishing.Lock()
	defer m.publishing.Unlock()
	all, err := m.List(ctx)
	if err != nil {
		return err
	}
	next := orders{Repaired: map[string]time.Time{}}
	for _, r := range all.Items {
		if r.State == api.Done {
			next.Repaired[r.Volume] = r.Ended
		} else if r.State == api.Running && r.Host == host && next.Repair == nil {
			next.Repair = &r
		}
	}
	return m.polls.Publish(host, next)
}
