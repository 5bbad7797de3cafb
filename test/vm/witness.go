package vm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

// witnessPhases show a site of two controllers that goes on without any one of three machines, in containers of the
// lab.
func (j *Journey) witnessPhases() []phase {
	return slices.Concat([]phase{
		{"build a release of edge", j.buildOne},
		{"make the site and a lab of containers", j.makeLimited},
		{"discover and install the first controller", j.installController},
		{"approve a second controller, and a small machine as witness", j.joinWitness},
		{"no secret is on the witness", j.searchWitness},
		{"the witness loses its power, and comes back", j.loseWitness},
		{"discover the worker", j.discoverWorker},
		{"approve and install the worker", j.installWorker},
		{"the site starts after a power cut that one controller does not survive", j.startWithout("witness-0")},
	}, j.stormPhases(), []phase{
		{"the worker takes the place of the witness", j.moveVote},
		{"the site starts with one controller and the worker", j.startWithout("worker-0")},
		{"the worker gives its vote back", j.returnVote},
	})
}

// makeLimited makes containers whose disks can be filled.
func (j *Journey) makeLimited(ctx context.Context) error {
	if err := j.makeControllers(ctx); err != nil {
		return err
	}
	for _, name := range []string{"controller-0", "controller-1", "worker-0"} {
		if err := j.machineOf(name).LimitState(stateSize); err != nil {
			return err
		}
	}
	return nil
}

func (j *Journey) buildOne(ctx context.Context) error {
	if err := j.prepareBuild(ctx); err != nil {
		return err
	}
	return j.release(ctx, "1")
}

func (j *Journey) joinWitness(ctx context.Context) error {
	return j.joinThird(ctx, "--personality", "witness")
}

// joinThird adds a second controller, and approves the host with the third vote with these flags.
func (j *Journey) joinThird(ctx context.Context, flags ...string) error {
	if err := j.joinController(ctx, "controller-1"); err != nil {
		return err
	}
	m := j.fleet[1]
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := j.awaitHost(ctx, 5*time.Minute, m.MAC(), discovered)
	if err != nil {
		return err
	}
	if err := j.roost(ctx, append([]string{"host", "approve", h.Name, "--as", "witness-0"}, flags...)...); err != nil {
		return err
	}
	if _, err := j.awaitHost(ctx, 10*time.Minute, "witness-0", serving); err != nil {
		return err
	}
	return j.awaitVotes(ctx, 3)
}

// searchWitness looks for the authority of the votes, which is in the store, first where it can be read.
func (j *Journey) searchWitness(ctx context.Context) error {
	const records, secret = "/roost/v1/secret/votes", `"ca.key":`
	for _, look := range []struct{ text, want string }{{records, "found"}, {secret, "none"}} {
		got, err := j.inside(ctx, j.fleet[1], "grep -rqaF '"+look.text+"' /var/lib/roost && echo found || echo none")
		if err != nil {
			return err
		}
		if got != look.want {
			return fmt.Errorf("a search for %s on the witness: %s, want %s", look.text, got, look.want)
		}
	}
	return nil
}

func (j *Journey) cycleActive(ctx context.Context) error {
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
	if next, err := j.active(ctx); err != nil || next == name || next == "witness-0" {
		return fmt.Errorf("%q is active after the loss of %s: %w", next, name, err)
	}
	if err := j.awaitAlarms(ctx, func(list []api.Alarm) bool { return tells(list, "quorum-at-risk") }); err != nil {
		return err
	}
	if err := j.machineOf(name).PowerOn(ctx); err != nil {
		return err
	}
	return j.awaitVotes(ctx, 3)
}

func (j *Journey) loseWitness(ctx context.Context) error {
	if err := j.fleet[1].PowerOff(); err != nil {
		return err
	}
	if err := j.roost(ctx, "release", "use", j.releases["1"]); err != nil {
		return err
	}
	if err := j.fleet[1].PowerOn(ctx); err != nil {
		return err
	}
	return j.awaitVotes(ctx, 3)
}

// startWithout returns a phase in which a witness and one controller must find each other while nobody hands out
// addresses.
func (j *Journey) startWithout(witness string) func(context.Context) error {
	return func(ctx context.Context) error {
		// With this change, every member's log says for good who votes.
		if err := j.roost(ctx, "release", "use", j.releases["1"]); err != nil {
			return err
		}
		second, third := j.machineOf("controller-1"), j.machineOf(witness)
		if err := errors.Join(j.controller.PowerOff(), second.PowerOff(), third.PowerOff()); err != nil {
			return err
		}
		start := time.Now()
		if err := errors.Join(second.PowerOn(ctx), third.PowerOn(ctx)); err != nil {
			return err
		}
		if err := errors.Join(j.awaitReport(ctx, witness, start), j.controller.PowerOn(ctx)); err != nil {
			return err
		}
		return j.awaitVotes(ctx, 3)
	}
}

// moveVote follows the site's advice about the worker's address.
func (j *Journey) moveVote(ctx context.Context) error {
	h, err := j.awaitHost(ctx, time.Minute, "worker-0", serving)
	if err != nil {
		return err
	}
	address := h.Addresses[0] + "/24"
	err = j.changeConfig(ctx, "worker-0", func(c *spec.Config) { c.Vote = true })
	if err == nil || !strings.Contains(err.Error(), address) {
		return fmt.Errorf("a vote with a leased address: want the advice to keep %s, got %v", address, err)
	}
	if err := j.changeConfig(ctx, "worker-0", func(c *spec.Config) {
		c.Vote, c.Interfaces = true, []spec.Interface{{MAC: j.worker.MAC(), Addresses: []string{address}, Kept: true}}
	}); err != nil {
		return err
	}
	if err := errors.Join(j.machineOf("witness-0").
		PowerOff(), j.roost(ctx, "host", "forget", "witness-0")); err != nil {
		return err
	}
	if err := j.awaitStore(ctx, "active"); err != nil {
		return err
	}
	return j.awaitVotes(ctx, 3, "worker-0")
}

func (j *Journey) returnVote(ctx context.Context) error {
	if err := j.changeConfig(ctx, "worker-0", func(c *spec.Config) { c.Vote = false }); err != nil {
		return err
	}
	if err := j.awaitStore(ctx, "inactive"); err != nil {
		return err
	}
	return j.awaitReport(ctx, "worker-0", time.Now())
}

// awaitStore waits for a state of the unit that runs the store on the worker.
func (j *Journey) awaitStore(ctx context.Context, state string) error {
	return j.inMachine(ctx, j.worker,
		"timeout 180 sh -c 'until systemctl is-active roost-control.service | grep -qx "+state+"; do sleep 1; done'")
}
