package controlplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const (
	evacuationInterval = 2 * time.Second
	firstRetry         = 5 * time.Second // delay for a VM that is still on the lost host; doubles each time
	lastRetry          = time.Minute
	parallelEvacuation = 4 // VMs of one host
)

// evacuator is the state of the evacuations. All of it can be observed again.
type evacuator struct {
	config   *spec.Config        // nil unless this host runs the control plane
	finished []api.Evacuation    // see [api.OpenStackStatus]
	absent   []string            // hosts whose chassis is deleted
	restored string              // ID of the last restore, which may have undone them
	tried    map[string]attempt  // attempts by VM ID
	stranded map[string]stranded // stranded VMs by VM ID
}

// attempt is the last request to evacuate a VM.
type attempt struct {
	at    time.Time
	pause time.Duration // delay before the next request
}

// stranded is a VM that stays on a lost host.
type stranded struct {
	nova.Server
	why string
}

// Run evacuates lost hypervisors while this host runs the control plane, until ctx ends.
func (a *Agent) Run(ctx context.Context, log *slog.Logger) error {
	for logged := ""; sleep.Aligned(ctx, evacuationInterval); {
		within, cancel := context.WithTimeout(ctx, 2*time.Minute)
		err := a.evacuateAll(within)
		cancel()
		if text := fmt.Sprint(err); text != logged {
			logged = text
			if err != nil {
				log.Warn("cannot evacuate VMs; retrying", "error", err)
			}
		}
	}
	return nil
}

func (a *Agent) evacuateAll(ctx context.Context) (err error) {
	a.mu.Lock()
	last := a.evacuator
	a.mu.Unlock()
	restored := a.CurrentPlacement().Databases.Restored
	next := evacuator{restored: restored, tried: map[string]attempt{}, stranded: map[string]stranded{}}
	if cloud := a.CurrentPlacement().Cloud; cloud != nil && last.config != nil && a.Wanted(last.config) {
		if last.restored != restored {
			last.absent = nil
		}
		next.absent, err = a.deregister(ctx, cloud.Absent, last.absent)
		for _, e := range cloud.Evacuations {
			finished := slices.Contains(last.finished, e) && last.restored == restored
			if !finished {
				var failure error
				finished, failure = a.evacuate(ctx, e, &last, &next)
				err = errors.Join(err, failure)
			}
			if finished {
				next.finished = append(next.finished, e)
			}
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	next.config = a.evacuator.config
	if err != nil {
		next.tried = overlay(last.tried, next.tried)
		next.stranded = overlay(last.stranded, next.stranded)
	}
	a.evacuator = next
	return err
}

// overlay returns the entries of both maps, and prefers those of top.
func overlay[V any](base, top map[string]V) map[string]V {
	out := map[string]V{}
	maps.Copy(out, base)
	maps.Copy(out, top)
	return out
}

// evacuate takes the next step for one host, and reports whether the stage is finished.
func (a *Agent) evacuate(ctx context.Context, e api.Evacuation, last, next *evacuator) (finished bool, err error) {
	r, c, err := a.logIn(ctx, last.config)
	if err != nil {
		return false, err
	}
	service, err := c.ComputeService(ctx, e.Name)
	if err != nil || service == nil {
		return err == nil, err
	}
	if e.State != api.Lifting && !service.ForcedDown {
		if err := c.UpdateService(ctx, service, nova.Object{"forced_down": true}); err != nil {
			return false, err
		}
	}
	// In this order, a VM whose evacuation ends between the queries does not look like one that has failed.
	active, err := c.Evacuating(ctx, e.Name, "accepted", "pre-migrating")
	if err != nil {
		return false, err
	}
	servers, err := c.Servers(ctx, e.Name)
	switch {
	case err != nil || e.State == api.Lifting:
		return err == nil && len(active) == 0, err
	case len(servers) == 0 && e.State == api.Removing:
		err := c.Do(ctx, http.MethodDelete, "os-services/"+service.ID, nil, nil)
		return err == nil, errors.Join(err, removeAgents(ctx, c, e.Name))
	case len(servers) == 0:
		return true, nil
	}
	nodes, err := c.Nodes(ctx)
	if err == nil {
		err = r.TakeRequests(ctx, targets(e.Name, nodes)...)
	}
	if err != nil {
		return false, err
	}
	nova.LargestFirst(servers)
	free := nova.RoomFor(e.Name, nodes, false)
	for _, s := range servers {
		next.tried[s.ID] = last.tried[s.ID]
		why := "nova could not start it on another hypervisor; see openstack server event list " + s.ID
		switch earlier, found := last.stranded[s.ID]; {
		case slices.Contains(active, s.ID) || len(active) >= parallelEvacuation || s.State == "soft-delete":
			continue
		case a.Now().Sub(last.tried[s.ID].at).Abs() < last.tried[s.ID].pause:
			if found {
				why = earlier.why
			}
		case !free.Take(s.Flavor.RAM):
			why = nova.NoRoom
		default:
			why, err = r.restart(ctx, c, s)
			if errors.Is(err, deployment.ErrDiskOpen) { // a client of the lost host soon expires, so there is no pause
				why = inUse
				break
			}
			if errors.Is(err, errUnanswered) {
				next.tried[s.ID] = attempt{a.Now(), lastRetry}
				next.stranded[s.ID] = stranded{s, errUnanswered.Error()}
			}
			if err != nil {
				return false, err
			}
			next.tried[s.ID] = attempt{a.Now(), min(max(2*last.tried[s.ID].pause, firstRetry), lastRetry)}
		}
		if why == "" {
			active = append(active, s.ID)
		} else {
			next.stranded[s.ID] = stranded{s, why}
		}
	}
	return false, nil
}

// targets returns the hypervisors that nova may choose for the VMs of a host.
func targets(host string, nodes []nova.Node) (names []string) {
	for _, n := range nodes {
		if n.Service.Host != host && n.Accepts() {
			names = append(names, n.Service.Host)
		}
	}
	return names
}

const inUse = "another host has its disk open"

// errUnanswered means that nova may still be processing the request, and has yet to list the evacuation. It would also
// accept a second request, and the two evacuations would make each other fail.
var errUnanswered = errors.New("nova has not responded to the request to evacuate it")

// restart requests the evacuation of a VM, or returns why it must stay. It fails with [deployment.ErrDiskOpen] if the
// VM's migration may have completed without nova's knowledge.
func (r *reconciler) restart(ctx context.Context, c *nova.Client, s nova.Server) (why string, err error) {
	if r.Ceph == nil {
		return "it has a local disk", nil
	}
	switch err := r.DisksAreFree(ctx, s); {
	case errors.Is(err, deployment.ErrLocalDisk): // nova would rebuild it from its image
		return "it has a local disk", nil
	case errors.Is(err, deployment.ErrLostDisk):
		return err.Error(), nil
	case err != nil:
		return "", err
	}
	if s.Task == "migrating" || s.State == "error" { // an earlier attempt leaves it in that state
		if err := r.removeLeftovers(ctx, s); err != nil {
			return err.Error(), nil
		}
	}
	if !slices.Contains([]string{"active", "stopped", "error"}, s.State) {
		err = c.Act(ctx, s, "os-resetState", nova.Object{"state": "error"})
	}
	if err == nil {
		if err = c.Act(ctx, s, "evacuate", nova.Object{}); err != nil {
			err = fmt.Errorf("VM %s: %w: %w", s.Name, errUnanswered, err)
		}
	}
	if refused := (nova.Refusal{}); errors.As(err, &refused) {
		return "nova refused: " + strings.TrimSuffix(refused.Message, "."), nil
	}
	return "", err
}

// removeAgents deletes the agents of a forgotten host from neutron, and with them its chassis.
func removeAgents(ctx context.Context, c *nova.Client, host string) error {
	var page struct{ Agents []struct{ ID string } }
	network := c.Service("network")
	_, err := network.Get(ctx, network.ServiceURL("agents")+"?host="+host, &page, nil)
	if err == nil && len(page.Agents) > 0 {
		_, err = network.Delete(ctx, network.ServiceURL("agents", page.Agents[0].ID), nil)
	}
	return err
}

// findStranded reports the VMs that the evacuations have left behind.
func (a *Agent) findStranded(_ context.Context, _ *spec.Config, f *component.Faults) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(a.evacuator.stranded)) {
		if s := a.evacuator.stranded[id]; s.State != "stopped" {
			f.Add("machine-stranded", "openstack/machine/"+id, nil,
				fmt.Sprintf("virtual machine %s stays on the lost host %s: %s", s.Name, s.Host, s.why))
		}
	}
	return nil
}

// removeLeftovers removes both as the user nova, because neutron allows only services to delete a binding.
func (r *reconciler) removeLeftovers(ctx context.Context, s nova.Server) error {
	service, err := r.OpenSession(ctx, "nova", "service")
	if err != nil {
		return err
	}
	c := &nova.Client{Session: service}
	return errors.Join(c.RemoveInactiveBindings(ctx, s), c.RemoveUnusedAttachments(ctx, s))
}
