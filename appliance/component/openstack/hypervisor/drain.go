package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
)

// Reasons for which Roost disables a compute service. It never enables one that was disabled for another reason.
const (
	cordonPrefix  = "roost: " // frozen: nova stores it
	cordonRestart = cordonPrefix + "the host is restarting"
	cordonLock    = cordonPrefix + "the host is locked"
	cordonDisks   = cordonPrefix + "the host has VMs with local disks"
	cordonKVM     = cordonPrefix + "the host has no KVM"
)

// libvirtLost begins each reason with which nova disables a compute service that has no connection to libvirtd: it is
// DISABLE_PREFIX of nova/virt/libvirt/driver.py, and the rest is translated. Nova enables such a service when it has
// connected again, so Roost treats the reason as one of its own, and replaces it for a cordon.
const libvirtLost = "AUTO: "

const (
	maxAttempts  = 3                // attempts after which a VM's live migration counts as failed
	attemptPause = 20 * time.Second // time from the start of one attempt to that of the next
	failurePause = 5 * time.Minute  // that time once the migration has failed
	pollPause    = 2 * time.Second  // pause between queries of a drain
	outageLimit  = 30 * time.Minute // outage of the APIs after which a restart shuts the VMs down
)

// drain is the progress of moving the VMs off this host.
type drain struct {
	attempts map[string]int       // live migrations that were requested, by VM ID
	started  map[string]time.Time // start of the last attempt
	polled   time.Time
	left     []string // result of the last round
	reached  bool     // the control plane has responded
	done     bool     // the VMs that still run are shut down
}

// departure is what happens to a VM when its host is drained.
type departure struct {
	nova.Server
	stays  string // why it cannot migrate; empty if it can
	noRoom bool   // the VM would migrate if another hypervisor had more free memory
}

// departures decides on each VM that runs on a host, or whose migration nova has not finished.
func departures(
	host string, running []guest, servers []nova.Server, nodes []nova.Node, sameCPU bool,
) (list []departure) {
	nova.LargestFirst(servers)
	free := nova.RoomFor(host, nodes, sameCPU)
	anyCPU := nova.RoomFor(host, nodes, false)
	for _, s := range servers {
		d := departure{Server: s}
		switch i := slices.IndexFunc(running, func(g guest) bool { return g.id == s.ID }); {
		case s.Task != "": // it is migrating, or may be running soon
		case i < 0:
			continue
		case running[i].pinned != "":
			d.stays = running[i].pinned
		case s.State != "active" && s.State != "paused":
			d.stays = "its state is " + s.State
		case free.Take(s.Flavor.RAM):
		case len(anyCPU) > len(free) && anyCPU.Take(s.Flavor.RAM):
			d.stays = "the hypervisors with room have another CPU model; set openstack.cpuModel"
		default:
			d.stays = nova.NoRoom
			d.noRoom = true
		}
		list = append(list, d)
	}
	return list
}

// survey returns the departures of this host's VMs, and all hypervisors.
func (r *reconciler) survey(ctx context.Context, c *nova.Client) ([]departure, []nova.Node, error) {
	servers, err := c.Servers(ctx, r.NodeName)
	if err != nil {
		return nil, nil, err
	}
	nodes, err := c.Nodes(ctx)
	if err != nil {
		return nil, nil, err
	}
	running, err := r.agent.guests()
	return departures(r.NodeName, running, servers, nodes, r.exists("dev/kvm") && r.Spec.CPUModel == ""), nodes, err
}

// Stop reports which virtual machines a restart of this host migrates, and which it stops.
func (a *Agent) Stop(ctx context.Context, c *spec.Config) (out api.RestartImpact, err error) {
	running, err := a.guests()
	if a.movesDisks() {
		out.Blockers = []string{"the disks of virtual machines are being copied to Ceph"}
	}
	if err != nil || len(running) == 0 {
		a.recordOutage(false)
		return out, err
	}
	var moves, stops []string
	if !a.CurrentPlacement().Cloud.HasCeph() {
		for _, g := range running {
			if g.pinnedByDevice { // Ceph would not change that
				g.name += " (" + g.pinned + ")"
			}
			stops = append(stops, g.name)
		}
	} else {
		moves, stops = a.predict(ctx, c, running, &out)
		if len(moves) > 0 {
			out.Moves = []string{"virtual machines " + nova.Listed(moves)}
		}
	}
	if len(stops) > 0 {
		out.Stops = []string{
			"virtual machines, which shut down and start again with the host: " + nova.Listed(stops),
		}
		out.Stays = []string{"disks of virtual machines"}
		out.Workloads = []string{"virtual machines " + nova.Listed(stops)} // frozen: release 0.4 matches the prefix
		out.ShutDown = out.Workloads
	}
	return out, nil
}

// predict returns the VMs that would migrate, and those that would stop. It adds the reasons to wait: a VM that was
// announced to migrate is never shut down without an operator.
func (a *Agent) predict(
	ctx context.Context, c *spec.Config, running []guest, out *api.RestartImpact,
) (moves, stops []string) {
	var list []departure
	var nodes []nova.Node
	r, client, err := a.logIn(ctx, c)
	if err == nil {
		list, nodes, err = r.survey(ctx, client)
	}
	if outage := a.recordOutage(err != nil); err != nil {
		out.Wait = []string{"OpenStack's APIs do not respond, so VMs cannot migrate"}
		// That wait counts from the request of the restart, so it may be over. Until the outage itself is that long,
		// each VM that is not pinned still counts as one to migrate.
		list = nil
		nodes = nil
		for _, g := range running {
			d := departure{Server: nova.Server{ID: g.id, Name: g.name}, stays: g.pinned}
			if outage >= outageLimit {
				d.stays = cmp.Or(d.stays, "the APIs do not respond")
			}
			list = append(list, d)
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, d := range list {
		switch {
		case a.drain == nil || a.drain.done || d.stays != "":
		case a.drain.attempts[d.ID] >= maxAttempts:
			out.Blockers = append(out.Blockers, failedMigration(d.Server))
		case len(out.Blockers) == 0:
			out.Blockers = []string{"virtual machines have not migrated yet"}
		}
		if d.stays == "" {
			moves = append(moves, d.Name)
		} else {
			stops = append(stops, d.Name+" ("+d.stays+")")
		}
	}
	for _, n := range nodes {
		full := slices.ContainsFunc(list, func(d departure) bool { return d.noRoom })
		if full && n.Service.Host != a.Node && n.Service.Reason == cordonRestart {
			out.Wait = append(out.Wait, "VMs need the memory of "+n.Service.Host+", which is restarting")
		}
	}
	return moves, stops
}

// recordOutage records whether the APIs are down, and returns for how long they have been.
func (a *Agent) recordOutage(down bool) time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	if !down {
		a.silentSince = time.Time{}
		return 0
	}
	if a.silentSince.IsZero() {
		a.silentSince = a.Now()
	}
	return a.Now().Sub(a.silentSince)
}

// Move migrates the next VM before a restart, and returns those that it is waiting for.
func (a *Agent) Move(ctx context.Context, c *spec.Config) []string {
	if !a.CurrentPlacement().Cloud.HasCeph() {
		return nil
	}
	return a.migrate(ctx, c, cordonRestart)
}

// Drain migrates the VMs that can move, unless force is set, and then has the steps shut the others down. It returns
// those that remain.
func (a *Agent) Drain(ctx context.Context, c *spec.Config, force bool) (left []string, err error) {
	if !force && a.CurrentPlacement().Cloud != nil && !a.drained() && (a.runsCompute(ctx) || a.hasGuests()) {
		left = a.migrate(ctx, c, cordonLock)
		if len(left) > 0 {
			return left, nil
		}
	}
	a.update(func(d *drain) { d.done = true })
	running, err := a.guests()
	for _, g := range running {
		left = append(left, "virtual machine "+g.name+" is shutting down")
	}
	return left, err
}

// Uncordon ends a drain. The steps then start everything, and enable the compute service.
func (a *Agent) Uncordon(context.Context, *spec.Config) error {
	stopped := a.drained()
	a.mu.Lock()
	a.drain = nil
	a.resuming = true
	a.mu.Unlock()
	a.Throttle.Forget(stepScheduling)
	a.Throttle.Forget(stepCordon)
	if stopped && a.Restart != nil {
		a.Restart()
	}
	return nil
}

// update changes the current drain, which it begins if there is none.
func (a *Agent) update(change func(*drain)) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.drain == nil {
		a.drain = &drain{attempts: map[string]int{}, started: map[string]time.Time{}}
	}
	change(a.drain)
}

// drained reports whether the remaining VMs are to be shut down.
func (a *Agent) drained() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.drain != nil && a.drain.done
}

func (a *Agent) runsCompute(ctx context.Context) bool {
	state, err := a.Machine.UnitState(ctx, unitCompute)
	return err != nil || state != "inactive" && state != "failed"
}

// migrate runs one round of a drain, and returns what it is waiting for.
func (a *Agent) migrate(ctx context.Context, c *spec.Config, reason string) (left []string) {
	a.rounds.Lock()
	defer a.rounds.Unlock()
	var last drain
	a.update(func(d *drain) { last = *d })
	if a.Now().Sub(last.polled).Abs() < pollPause {
		return last.left
	}
	left, err := a.round(ctx, c, reason)
	// A gateway fails over only while the control plane runs, so a restart also waits for the end of its move.
	if err != nil && (a.hasGuests() || last.reached) {
		left = []string{"waiting for OpenStack's APIs"}
	}
	a.update(func(d *drain) {
		d.polled = a.Now()
		d.reached = d.reached || err == nil
		d.left = left
	})
	return left
}

// round cordons this host, and requests the next live migration unless one is in progress.
func (a *Agent) round(ctx context.Context, c *spec.Config, reason string) (left []string, err error) {
	r, client, err := a.logIn(ctx, c)
	if err != nil {
		return nil, err
	}
	if err := r.cordon(ctx, client, reason); err != nil {
		return nil, err
	}
	list, _, err := r.survey(ctx, client)
	busy := slices.ContainsFunc(list, func(d departure) bool { return d.Task == "migrating" })
	for _, d := range list {
		var attempts int
		var started time.Time
		a.update(func(state *drain) {
			attempts = state.attempts[d.ID]
			started = state.started[d.ID]
		})
		switch {
		case d.Task == "migrating":
			left = append(left, fmt.Sprintf("virtual machine %s is migrating (%d %%)", d.Name, d.Progress))
		case d.Task != "":
			left = append(left, "virtual machine "+d.Name+" is busy: "+strings.ReplaceAll(d.Task, "_", " "))
		case d.stays != "":
		case attempts >= maxAttempts && (busy || a.Now().Sub(started).Abs() < failurePause):
			left = append(left, failedMigration(d.Server))
		case busy || a.Now().Sub(started).Abs() < attemptPause:
			left = append(left, "virtual machine "+d.Name+" waits for its live migration")
		default:
			err = client.Act(ctx, d.Server, "os-migrateLive", nova.Object{"host": nil, "block_migration": false})
			if refused := (nova.Refusal{}); errors.As(err, &refused) &&
				refused.Status < http.StatusInternalServerError {
				err = nil // it counts as an attempt
			}
			if err != nil {
				return nil, err
			}
			a.update(func(state *drain) {
				state.attempts[d.ID] = attempts + 1
				state.started[d.ID] = a.Now()
			})
			left = append(left, "virtual machine "+d.Name+" is migrating (0 %)")
			busy = true
		}
	}
	if err != nil || len(left) > 0 {
		return left, err
	}
	return finishingMigrations(ctx, client, r.NodeName)
}

// finishingMigrations reports a live migration whose VM has left a host that has yet to release its resources. If
// nova-compute stopped now, they would stay allocated. Nova never ends the record of one that was interrupted.
func finishingMigrations(ctx context.Context, c *nova.Client, host string) (left []string, err error) {
	var page struct {
		Migrations []struct {
			Updated string `json:"updated_at"`
		}
	}
	err = c.Do(ctx, http.MethodGet, "os-migrations?migration_type=live-migration&status=running&source_compute="+host,
		nil, &page)
	for _, m := range page.Migrations {
		if m.Updated >= nova.Ago(2*time.Minute) {
			left = []string{"nova is finishing a live migration"}
		}
	}
	return left, err
}

func failedMigration(s nova.Server) string {
	return "the live migration of virtual machine " + s.Name + " fails; see openstack server event list " + s.ID
}

// cordon disables this host's compute service for a reason, or enables it if that is empty.
func (r *reconciler) cordon(ctx context.Context, c *nova.Client, reason string) error {
	s, err := c.ComputeService(ctx, r.NodeName)
	switch {
	case err != nil || s == nil:
		return err
	case s.Reason == reason:
		return nil
	case s.Status == "disabled" && !strings.HasPrefix(s.Reason, cordonPrefix) &&
		!strings.HasPrefix(s.Reason, libvirtLost):
		return nil
	case reason == "":
		return c.UpdateService(ctx, s, nova.Object{"status": "enabled"})
	}
	return c.UpdateService(ctx, s, nova.Object{"status": "disabled", "disabled_reason": reason})
}

const (
	stepScheduling = "scheduling"
	stepCordon     = "cordon"
)

// schedulingStep returns the step that lets nova schedule VMs here again after a drain or an evacuation.
func (a *Agent) schedulingStep(r *reconciler, local bool) component.Step {
	check := func(ctx context.Context) error {
		c, err := r.Connect(ctx)
		if err != nil {
			return err
		}
		s, err := c.ComputeService(ctx, r.NodeName)
		if err != nil || s == nil {
			return cmp.Or(err, error(notRegistered("this host has not registered with nova yet")))
		}
		if s.ForcedDown { // nova refuses until nova-compute has removed the evacuated VMs
			if err := c.UpdateService(ctx, s, nova.Object{"forced_down": false}); err != nil {
				return notRegistered("nova has not accepted this host after its evacuation: " + err.Error())
			}
		}
		a.rounds.Lock()
		defer a.rounds.Unlock()
		reason := ""
		switch {
		case a.cordoned():
			return nil
		case local:
			reason = cordonDisks
		case r.Cloud.KVM && a.missesKVM():
			reason = cordonKVM
		}
		if err = r.cordon(ctx, c, reason); err == nil {
			a.setResumed()
		}
		return err
	}
	step := component.Step{Name: stepScheduling, Check: check}
	if a.cordoned() {
		step.Name = stepCordon // its result is cached under that name
	}
	return r.registered(step)
}

func (a *Agent) cordoned() bool { return a.Cordoned != nil && a.Cordoned() }

func (a *Agent) setResumed() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.resuming = false
}

// Report adds this host's part in the cloud.
func (a *Agent) Report(c *spec.Config, status *api.ServiceStatus) {
	if c == nil || c.OpenStack == nil || !a.RunsWorkloads || !a.HasPart(a.Name()) {
		return
	}
	out := cmp.Or(status.OpenStack, &api.OpenStackStatus{})
	running, _ := a.guests() // Stop reports the error
	out.Hypervisor = true
	out.Guests = len(running) > 0
	out.Migrates = slices.ContainsFunc(running, func(g guest) bool { return g.pinned == "" })
	out.ChecksPeers = true
	out.KVM = a.HasFile(kvmDevice)
	out.LocalDisks = a.reportLocalDisks()
	out.Load = a.load.Load()
	wanted := a.Wanted(c)
	a.mu.Lock()
	defer a.mu.Unlock()
	status.Cordoned = status.Cordoned || wanted && a.resuming
	if a.cpuModels != nil {
		out.CPUModels = a.cpuModels.usable
	}
	if d := a.drain; d != nil && (d.reached || d.done) {
		out.Migrates = len(d.left) > 0 && !d.done
	}
	status.OpenStack = out
}
