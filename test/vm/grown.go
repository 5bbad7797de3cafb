package vm

import (
	"context"
	"fmt"
	"os"
	"os/exec"

	"roost/test/lab"
)

// firstRelease is the commit whose sites every later one must be able to take over.
const firstRelease = "83cf8bc"

// grownPhases make a site of virtual machines with the first release of Roost, update it to these sources, and let it
// grow to three controllers.
func (j *Journey) grownPhases() []phase {
	return []phase{
		{"compile roost of " + firstRelease, j.compileFirst},
		{"build release 1 with it", j.withFirst(j.buildOne)},
		{"make the site with it, and a lab of virtual machines", j.withFirst(j.makePlain)},
		{"install the first controller with it", j.withFirst(j.installController)},
		{"update to release 2, of these sources", j.updateAll("2", "controller-0")},
		{"approve two more controllers", j.growToThree},
		{"the active controller loses its power: another takes over", j.cycleActive},
		{"update one controller at a time", j.updateAll("next", "controller-0", "controller-1", "controller-2")},
		{"all three vote again", func(ctx context.Context) error { return j.awaitVotes(ctx, 3) }},
	}
}

func (j *Journey) compileFirst(ctx context.Context) error {
	const script = `mkdir "$1"; git -C "$(git rev-parse --show-toplevel)" archive "$2" | tar -x -C "$1"
		cd "$1"; go build -trimpath -o out/roost .`
	cmd := exec.CommandContext(ctx, "sh", "-ec", script, "sh", j.path("first"), firstRelease)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("cannot compile %s, which needs a clone with its history: %w: %s", firstRelease, err, out)
	}
	return nil
}

// withFirst runs a phase with the command and the sources of the first release.
func (j *Journey) withFirst(run func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		defer func(roost string) { j.Roost, j.source = roost, "" }(j.Roost)
		j.Roost, j.source = j.path("first", "out", "roost"), j.path("first")
		return run(ctx)
	}
}

// updateAll returns a phase that takes the site, which has these hosts, to release n.
func (j *Journey) updateAll(n string, hosts ...string) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.publish(ctx, n); err != nil {
			return err
		}
		if err := j.roost(ctx, "update", "start", j.releases[n], "--wait"); err != nil {
			return err
		}
		for _, name := range hosts {
			if _, err := j.awaitHost(ctx, installLimit, name, j.runs(n)); err != nil {
				return err
			}
		}
		return nil
	}
}

// makePlain gives machines virtio disks: the first release cannot install to NVMe with two paths.
func (j *Journey) makePlain(ctx context.Context) error {
	if err := j.makeLab(ctx); err != nil {
		return err
	}
	for _, name := range []string{"m1", "m2", "m3", "m4"} {
		m, err := j.lab.Add(lab.Spec{Name: name})
		if err != nil {
			return err
		}
		j.fleet = append(j.fleet, m)
	}
	j.controller, j.fleet = j.fleet[0], j.fleet[1:]
	return j.initSite(ctx)
}
