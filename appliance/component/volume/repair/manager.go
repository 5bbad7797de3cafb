package repair

import (
	"context"
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/component"
	"roost/appliance/component/volume/health"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	actionRepair = "repair volume" // action of the operation and of the audit log
	maxError     = 500             // bytes
)

var volumeName = regexp.MustCompile(`^\w[\w.-]{0,79}/\w[\w.-]{0,79}$`)

// Manager keeps the site's repairs.
type Manager struct {
	store  *store.Store
	runner *operation.Runner // the runner only records the repairs, because hosts run them
	polls  *poll.Server[*api.VolumeRepair, orders]

	publishing sync.Mutex // keeps older orders from replacing newer ones
}

// New returns a manager.
func New(s *store.Store) *Manager {
	runner := operation.NewRunner(s, operation.Kind{Name: api.OperationRepairVolume, Records: records{}})
	return &Manager{store: s, runner: runner, polls: poll.NewServer[*api.VolumeRepair, orders]()}
}

// OperationSource publishes the repairs as operations.
func (m *Manager) OperationSource() operation.Source { return m.runner.Source() }

// Topic returns the site's end of [Topic].
func (m *Manager) Topic() poll.Topic {
	return poll.Topic{Name: Topic, Serve: m.Serve, Reset: m.polls.Reset}
}

// List returns the recent repairs.
func (m *Manager) List(ctx context.Context) (*api.VolumeRepairs, error) {
	out := &api.VolumeRepairs{}
	return out, m.store.View(ctx, func(tx *store.Tx) error {
		out.Items = []api.VolumeRepair{}
		for _, r := range table().Scan(tx) {
			out.Items = append(out.Items, r.VolumeRepair)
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
		for _, r := range table().List(tx) {
			if r.State != api.Running || r.Volume != volume {
				continue
			}
			if m.isReachable(store.Hosts().Get(tx, r.Host)) {
				out = &r.VolumeRepair
				return nil
			}
			m.runner.End(tx, r.id(), errors.New(r.HostName+" does not respond"))
		}
		out, err = m.begin(tx, by, volume)
		return err
	})
	if err != nil {
		return nil, err
	}
	_ = m.publish(ctx, out.Host) // otherwise the host's next request does
	return out, nil
}

// begin records a repair on a host that can run it.
func (m *Manager) begin(tx *store.Tx, by store.Actor, volume string) (*api.VolumeRepair, error) {
	h, err := m.choose(tx, volume)
	if err != nil {
		return nil, err
	}
	id := tx.NextID()
	snapshot := snapshotOf(id)
	table().PutAs(tx, snapshot, &record{
		VolumeRepair: api.VolumeRepair{Volume: volume, Snapshot: snapshot, Host: h.ID, HostName: h.Name},
	})
	_, err = m.runner.Begin(tx, by, operation.Request{
		ID: id, Action: actionRepair, Subject: subjectPrefix + volume,
		Detail: "on " + h.Name + ", after the snapshot " + snapshot,
	})
	if err != nil {
		return nil, err
	}
	return &table().Get(tx, snapshot).VolumeRepair, nil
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

// recordResult ends a repair with the result that its host reports.
func (m *Manager) recordResult(tx *store.Tx, host string, result *api.VolumeRepair) {
	r := table().Get(tx, result.Snapshot)
	if r == nil || !r.Is(result) || r.Host != host || r.State != api.Running {
		return
	}
	r.Output = result.Output[max(0, len(result.Output)-health.MaxOutput):]
	table().PutAs(tx, r.Snapshot, r)
	var failure error
	if result.State != api.Done {
		failure = errors.New(api.Sanitize(result.Error, maxError))
	}
	m.runner.End(tx, r.id(), failure)
}

// Serve serves a request of [Topic].
func (m *Manager) Serve(ctx context.Context, host string, in *api.Poll) (*api.PollResponse, error) {
	var result *api.VolumeRepair
	if json.Unmarshal(in.Status, &result) == nil && result != nil {
		_, err := m.store.Update(ctx, func(tx *store.Tx) error {
			m.recordResult(tx, host, result)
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
