package data

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack"
	"roost/appliance/component/workload"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images/sleep"
)

// steadyChecks is the number of checks in a row that all workloads must pass. A pod that crashes is ready for a moment.
const steadyChecks = 3

// workloadState is the state of a VM, of a service group, or of all pods of one owner.
type workloadState struct {
	name    string // KIND/NAME
	stopped bool   // its user has stopped it
	problem string // why it does not run although it should
}

// observation has the state of each workload by its entity. A component that does not respond counts as one.
type observation map[string]workloadState

const (
	podsPrefix    = "pods/"
	servicePrefix = "service/"
)

func (r *run) observeWorkloads(ctx context.Context) observation {
	var held map[string]bool
	var groups []*api.ServiceGroup
	list, listErr := r.config.Workloads(ctx, workload.Filter{})
	viewErr := r.config.Store.View(ctx, func(tx *store.Tx) error {
		held = openstack.HeldVMs(tx)
		groups = store.ServiceGroups().List(tx)
		return nil
	})
	if err := cmp.Or(listErr, viewErr); err != nil {
		return observation{"": {name: "all workloads", problem: err.Error()}}
	}
	return observe(list, held, groups)
}

// observe takes the IDs of the VMs that hypervisors run. Nova's state alone is not enough: a restored database has it.
func observe(list *api.Workloads, held map[string]bool, groups []*api.ServiceGroup) observation {
	out := observation{}
	names := map[string]string{api.WorkloadVM: "all VMs", api.WorkloadPod: "all pods"}
	for _, s := range list.Sources {
		if s.Error != "" {
			out[s.Kind] = workloadState{name: names[s.Kind], problem: "cannot list them: " + s.Error}
		}
	}
	for _, w := range list.Items {
		switch entity := cmp.Or(w.Owner, w.Entity); {
		case w.Kind == api.WorkloadVM:
			out[entity] = vmState(&w, held[strings.TrimPrefix(entity, api.VMEntity)])
		case !w.Temporary && w.State != "Terminating" && out[entity].problem == "":
			out[entity] = workloadState{name: podsName(entity), problem: w.Unready}
		}
	}
	for _, g := range groups {
		if g.Spec == nil { // it is built in, or was removed
			continue
		}
		s := workloadState{name: servicePrefix + g.Name, stopped: g.Stopped}
		if !g.Stopped && g.State != api.Up && g.State != api.Degraded {
			s.problem = cmp.Or(g.Reason, "it is "+string(g.State))
		}
		out[s.name] = s
	}
	return out
}

func podsName(entity string) string { return podsPrefix + strings.TrimPrefix(entity, api.PodEntity) }

func vmState(w *api.Workload, held bool) workloadState {
	s := workloadState{name: spec.DataVM + "/" + w.Name}
	switch {
	case w.State != "active" && w.State != "error":
		s.stopped = true
	case w.State == "error" || w.Task != "":
		s.problem = "its state is " + w.Status() + "; see roost vm show"
	case !held:
		s.problem = "no hypervisor has started it; see roost site status"
	}
	return s
}

// runningWorkloads returns the content of [workloadsFile].
func (r *run) runningWorkloads(ctx context.Context) map[string]bool {
	out := map[string]bool{}
	for entity, s := range r.observeWorkloads(ctx) {
		if strings.Contains(entity, "/") && !s.stopped {
			out[entity] = s.problem == ""
		}
	}
	return out
}

// expectation decides which workloads must run after a restore: all that nobody has stopped, unless they were already
// failing at the last run.
type expectation struct {
	ran     map[string]bool // content of [workloadsFile]; empty for a backup without one
	start   observation     // observation before the restore
	wasLost bool            // the site has lost its data, so no user has stopped or deleted anything since the start
}

func (r *run) expectWorkloads(ctx context.Context) *expectation {
	return &expectation{
		ran: r.ranBefore(), start: r.observeWorkloads(ctx), wasLost: r.job.Released || r.awaitsData(ctx),
	}
}

// unmet returns the workloads that should run and do not, sorted by name.
func (e *expectation) unmet(now observation) (out []api.MissingItem) {
	for entity, s := range now {
		ran, recorded := e.ran[entity]
		before, listed := e.start[entity]
		switch {
		case recorded && !ran:
		case s.problem != "":
			out = append(out, api.MissingItem{Item: s.name, Reason: s.problem})
		case s.stopped && e.wasLost && listed && !before.stopped:
			out = append(out, api.MissingItem{Item: s.name, Reason: "it has stopped; start it"})
		}
	}
	_, podsUnknown := now[api.WorkloadPod]
	for entity, ran := range e.ran {
		_, present := now[entity]
		if e.wasLost && ran && !present && !podsUnknown && strings.HasPrefix(entity, api.PodEntity) {
			out = append(out, api.MissingItem{
				Item: podsName(entity), Reason: "it has no pod; unless it was deleted on purpose, create it again",
			})
		}
	}
	slices.SortFunc(out, func(a, b api.MissingItem) int { return strings.Compare(a.Item, b.Item) })
	return out
}

// awaitWorkloads waits until the expected workloads run, or no further one has started for some time. It reports the
// others, apart from those that are known to be missing.
func (r *run) awaitWorkloads(ctx context.Context, e *expectation, known []api.MissingItem) error {
	isKnown := func(w api.MissingItem) bool {
		return slices.ContainsFunc(known, func(k api.MissingItem) bool { return k.Item == w.Item })
	}
	var down []api.MissingItem
	var shown string
	fewest := -1
	progress := time.Now()
	for steady := 0; ; {
		down = slices.DeleteFunc(e.unmet(r.observeWorkloads(ctx)), isKnown)
		if fewest < 0 || len(down) < fewest {
			fewest = len(down)
			progress = time.Now()
		}
		steady++
		if len(down) > 0 {
			steady = 0
		}
		if steady >= steadyChecks || steady == 0 && time.Since(progress) >= r.waits.workloads {
			break
		}
		if step := waitingFor(down); step != shown {
			shown = step
			if err := r.op.CancelableStep(ctx, step); err != nil {
				return err
			}
		}
		if !sleep.For(ctx, r.waits.poll) {
			return ctx.Err()
		}
	}
	return r.update(ctx, func(_ *store.Tx, _ *api.DataBackupStatus, job *api.BackupJob) {
		for _, w := range down {
			addMissing(job, w.Item, w.Reason)
		}
	})
}

func waitingFor(down []api.MissingItem) string {
	switch len(down) {
	case 0:
		return "checking the workloads"
	case 1:
		return api.Sanitize(fmt.Sprintf("waiting for %s: %s", down[0].Item, down[0].Reason), maxError)
	}
	return api.Sanitize(fmt.Sprintf("waiting for %d workloads, such as %s", len(down), down[0].Item), maxError)
}
