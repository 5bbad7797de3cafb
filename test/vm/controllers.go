package vm

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/test/lab"
)

// controllersPhases show a site that goes on without any one of its three controllers, in containers of the lab.
func (j *Journey) controllersPhases() []phase {
	return []phase{
		{"build two releases of edge", j.buildTwo},
		{"make the site and a lab of six containers", j.makeControllers},
		{"discover and install the first controller", j.installController},
		{"approve two more controllers, and a worker", j.joinControllers},
		{"the site names what is wrong, and when it is over", j.nameAll},
		{"the active controller loses its power: another takes over", j.loseActive},
		{"a second one loses its power, too: the last one says so", j.loseMajority},
		{"both come back, and follow", j.regainController},
		{"all lose their power at once, and come back", j.darkSite},
		{"hand over in order", j.handOver},
		{"return to a backup: the other controllers join again", j.restoreControllers},
		{"update all, one controller at a time", j.updateControllers},
		{"a controller is lost for good: a blank machine takes its place", j.replaceController},
	}
}

func (j *Journey) buildTwo(ctx context.Context) error {
	if err := j.prepareBuild(ctx); err != nil {
		return err
	}
	if err := j.release(ctx, "1"); err != nil {
		return err
	}
	return j.release(ctx, "2")
}

// makeControllers makes a lab whose machines are c1, the first controller; c2, the worker; c3 and c4, later
// controllers; c5, which replaces one; and c6, which is never installed.
func (j *Journey) makeControllers(ctx context.Context) error { return j.makeControllersWith(ctx, "1") }

// makeControllersWith does it. Machines from c3 on begin with the release later; flags are for roost site init.
func (j *Journey) makeControllersWith(ctx context.Context, later string, flags ...string) error {
	if err := j.makeContainers(ctx, "1", "1", flags...); err != nil {
		return err
	}
	root, err := j.unpack(ctx, later)
	if err != nil {
		return err
	}
	for _, name := range []string{"c3", "c4", "c5", "c6"} {
		m, err := j.lab.Add(lab.Spec{Name: name, Kind: lab.Container, Root: root})
		if err != nil {
			return err
		}
		j.fleet = append(j.fleet, m)
	}
	return nil
}

// machineOf returns the machine of a host.
func (j *Journey) machineOf(name string) *lab.Machine {
	return map[string]*lab.Machine{
		"controller-0": j.controller, "worker-0": j.worker, "witness-0": j.fleet[1],
		"controller-1": j.fleet[0], "controller-2": j.fleet[1], "controller-3": j.fleet[2],
	}[name]
}

// joinController installs a blank machine as a later controller.
func (j *Journey) joinController(ctx context.Context, name string) error {
	m := j.machineOf(name)
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := j.awaitHost(ctx, installLimit, m.MAC(), discovered)
	if err != nil {
		return err
	}
	if err := j.roost(ctx, "host", "approve", h.Name, "--personality", "controller", "--as", name,
		"--root-key", j.path("site", "root.key")); err != nil {
		return err
	}
	_, err = j.awaitHost(ctx, installLimit, name, serving)
	return err
}

func (j *Journey) joinControllers(ctx context.Context) error {
	if err := j.discoverWorker(ctx); err != nil {
		return err
	}
	if err := j.installWorker(ctx); err != nil {
		return err
	}
	return j.growToThree(ctx)
}

func (j *Journey) growToThree(ctx context.Context) error {
	for _, name := range []string{"controller-1", "controller-2"} {
		if err := j.joinController(ctx, name); err != nil {
			return err
		}
	}
	return j.awaitVotes(ctx, 3)
}

// awaitVotes waits until so many controllers vote and answer, and returns once the site can lose any of them.
// The named hosts must be among them.
func (j *Journey) awaitVotes(ctx context.Context, want int, named ...string) error {
	ctx, cancel := context.WithTimeout(ctx, j.patience(3*time.Minute))
	defer cancel()
	var last error // that the time limit has not caused
	for {
		status, err := j.siteStatus(ctx)
		if err == nil {
			votes, missing := 0, slices.Clone(named)
			for _, m := range status.Store.Members {
				if m.State == api.Voter && m.Silent.IsZero() {
					votes++
					missing = slices.DeleteFunc(missing, func(name string) bool { return name == m.Name })
				}
			}
			// Components stay on one controller for good; releases only until they are fetched.
			isRelease := func(single string) bool { return strings.HasPrefix(single, "release ") }
			if votes == want && len(status.Store.Members) == want && !status.Store.Fragile && len(missing) == 0 &&
				!slices.ContainsFunc(status.Single, isRelease) {
				return j.roost(ctx, "site", "status")
			}
			err = fmt.Errorf("%d controllers vote: %+v, single %q", votes, status.Store, status.Single)
		}
		if ctx.Err() == nil {
			last = err
		}
		select {
		case <-ctx.Done():
			return cmp.Or(last, err)
		case <-time.After(time.Second):
		}
	}
}

func (j *Journey) siteStatus(ctx context.Context) (*api.SiteStatus, error) {
	status := &api.SiteStatus{}
	return status, j.query(ctx, status, "site", "status")
}

// active returns the name of the active controller.
func (j *Journey) active(ctx context.Context) (string, error) {
	status, err := j.siteStatus(ctx)
	if err != nil {
		return "", err
	}
	for _, m := range status.Store.Members {
		if m.Host == status.Store.Active {
			return m.Name, nil
		}
	}
	return "", fmt.Errorf("no controller is active: %+v", status.Store)
}

// loseActive takes the power from the active controller, and measures how long until a change of the site goes through.
func (j *Journey) loseActive(ctx context.Context) error {
	name, err := j.active(ctx)
	if err != nil {
		return err
	}
	if err := j.machineOf(name).PowerOff(); err != nil {
		return err
	}
	start := time.Now()
	if err := j.roost(ctx, "release", "use", j.releases["1"]); err != nil {
		return err
	}
	j.note("  from the loss of "+name+" to a change of the site", since(start))
	next, err := j.active(ctx)
	if err != nil {
		return err
	}
	if next == name {
		return fmt.Errorf("%s is active without power", name)
	}
	for _, other := range []string{"worker-0", next} {
		if err := j.awaitReport(ctx, other, start); err != nil {
			return err
		}
	}
	return j.awaitAlarms(ctx, func(list []api.Alarm) bool {
		return tells(list, "quorum-at-risk") && tells(list, "host-offline")
	})
}

// loseMajority leaves one controller, which can change nothing but still tells what is wrong.
func (j *Journey) loseMajority(ctx context.Context) error {
	name, err := j.active(ctx)
	if err != nil {
		return err
	}
	if err := j.machineOf(name).PowerOff(); err != nil {
		return err
	}
	start := time.Now()
	lost := siteFault{kind: "quorum-lost", on: "site"}
	for {
		var list []api.Alarm
		err := j.query(ctx, &list, "alarm", "list", "--all")
		a := lost.isIn(list)
		isNamed := a != nil && a.State == api.Standing && strings.Contains(a.Text, name)
		switch {
		case err == nil && isNamed && tells(list, "host-offline"):
			j.note("  from the loss of a second controller to its alarm", since(start))
			return j.roost(ctx, "alarm", "list")
		case time.Since(start) > 3*namedWithin:
			return fmt.Errorf("the last controller says %v: %w", list, err)
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(200 * time.Millisecond):
		}
	}
}

func (j *Journey) regainController(ctx context.Context) error {
	for _, name := range []string{"controller-0", "controller-1", "controller-2"} {
		if err := j.machineOf(name).PowerOn(ctx); err != nil { // those that are on stay as they are
			return err
		}
	}
	return j.awaitVotes(ctx, 3)
}

// darkSite takes the power from every machine: the controllers must find each other before any of them can serve.
func (j *Journey) darkSite(ctx context.Context) error {
	return j.powerCycle(ctx, "worker-0", "controller-0", "controller-1", "controller-2")
}

func (j *Journey) powerCycle(ctx context.Context, names ...string) error {
	for _, name := range names {
		if err := j.machineOf(name).PowerOff(); err != nil {
			return err
		}
	}
	start := time.Now()
	for _, name := range names {
		if err := j.machineOf(name).PowerOn(ctx); err != nil {
			return err
		}
	}
	if err := j.awaitVotes(ctx, 3); err != nil {
		return err
	}
	j.note("  from a dark site to three votes", since(start))
	return j.awaitReport(ctx, "worker-0", start)
}

// awaitReport waits until a host in service has reported since a moment.
func (j *Journey) awaitReport(ctx context.Context, name string, since time.Time) error {
	_, err := j.awaitHost(ctx, 2*time.Minute, name, func(h *api.Host) error {
		if h.LastSeen.Before(since) {
			return fmt.Errorf("it was last seen at %s", h.LastSeen)
		}
		return serving(h)
	})
	return err
}

func (j *Journey) handOver(ctx context.Context) error {
	before, err := j.active(ctx)
	if err != nil {
		return err
	}
	start := time.Now()
	if err := j.roost(ctx, "site", "handover"); err != nil {
		return err
	}
	if err := j.roost(ctx, "release", "use", j.releases["1"]); err != nil {
		return err
	}
	j.note("  from the order to hand over to a change of the site", since(start))
	if after, err := j.active(ctx); err != nil || after == before {
		return fmt.Errorf("after %s handed over, %s is active: %w", before, after, err)
	}
	return nil
}

// restoreControllers returns to a backup with another release for new machines, and demands that all three controllers
// agree.
func (j *Journey) restoreControllers(ctx context.Context) error {
	if err := j.roost(ctx, "site", "backup", j.path("site.backup")); err != nil {
		return err
	}
	if err := j.publish(ctx, "2"); err != nil {
		return err
	}
	if err := j.roost(ctx, "release", "use", j.releases["2"]); err != nil {
		return err
	}
	start := time.Now()
	// Another controller than the one that made the backup may be the active one.
	if err := j.roost(
		ctx, "site", "restore", j.path("site.backup"), "--root-key", j.path("site", "root.key"),
	); err != nil {
		return err
	}
	if err := j.awaitVotes(ctx, 3); err != nil {
		return err
	}
	j.note("  from the order to restore the site to three votes", since(start))
	var site api.Site
	if err := j.query(ctx, &site, "site", "show"); err != nil {
		return err
	}
	if string(site.Current) != j.releases["1"] {
		return fmt.Errorf("after its return to the backup the site is %+v", site)
	}
	return nil
}

// updateControllers demands that the site has an active controller at every moment of an update.
func (j *Journey) updateControllers(ctx context.Context) error {
	if err := j.publish(ctx, "2"); err != nil {
		return err
	}
	if err := j.roost(ctx, "update", "start", j.releases["2"], "--only", "worker-0", "--wait"); err != nil {
		return err
	}
	if err := j.awaitAlarms(ctx, func(list []api.Alarm) bool { return tells(list, "releases-differ") }); err != nil {
		return err
	}
	if err := j.roost(ctx, "update", "start", j.releases["2"], "--wait"); err != nil {
		return err
	}
	if err := j.awaitAlarms(ctx, func(list []api.Alarm) bool { return !tells(list, "releases-differ") }); err != nil {
		return err
	}
	for _, name := range []string{"worker-0", "controller-0", "controller-1", "controller-2"} {
		if _, err := j.awaitHost(ctx, 5*time.Minute, name, j.runs("2")); err != nil {
			return err
		}
	}
	return j.awaitVotes(ctx, 3)
}

// replaceController loses a controller that is not the first, which holds the components' control planes.
func (j *Journey) replaceController(ctx context.Context) error {
	if err := j.machineOf("controller-2").PowerOff(); err != nil {
		return err
	}
	if err := j.roost(ctx, "host", "forget", "controller-2"); err != nil {
		return err
	}
	if err := j.joinController(ctx, "controller-3"); err != nil {
		return err
	}
	return j.awaitVotes(ctx, 3)
}
