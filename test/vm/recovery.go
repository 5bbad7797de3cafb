package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/test/lab"
)

// recoveryPhases take a site whose records are encrypted through the loss of most of its controllers, and of all.
func (j *Journey) recoveryPhases() []phase {
	return []phase{
		{"build a release of edge", j.buildOne},
		{"make the site and a lab of containers", j.makeControllers},
		{"discover and install the first controller", j.installController},
		{"give the site an SSH key", j.allowLogin},
		{"approve a second controller, and a small machine as witness", j.joinWitness},
		{"discover the worker", j.discoverWorker},
		{"approve and install the worker", j.installWorker},
		{"a third controller replaces the witness", j.replaceWitness},
		{"each controller fetches the release", j.awaitCopies},
		{"two controllers are lost: an operator lets the last one go on", j.goOnAlone},
		{"the last one is lost: restore a site of three to blank machines", j.restoreToBlanks},
	}
}

func (j *Journey) replaceWitness(ctx context.Context) error {
	if err := j.joinController(ctx, "controller-3"); err != nil {
		return err
	}
	if err := j.roost(ctx, "host", "forget", "witness-0"); err != nil {
		return err
	}
	if err := errors.Join(j.awaitVotes(ctx, 3), j.machineOf("witness-0").PowerOff()); err != nil {
		return err
	}
	return j.roost(ctx, "site", "backup", j.path("site.backup"))
}

// goOnAlone has only what an operator has on a real machine: the user admin.
func (j *Journey) goOnAlone(ctx context.Context) error {
	admin, err := j.logIn(ctx, "admin", "controller-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := errors.Join(j.controller.PowerOff(), j.machineOf("controller-3").PowerOff()); err != nil {
		return err
	}
	const stranger = "echo journey | setpriv --reuid=65534 --regid=65534 --clear-groups roostd control alone"
	for want, err := range map[string]error{
		"not the name of the site": admin.run(ctx, "echo other | roostd control alone"),
		"as the user admin":        j.inMachine(ctx, j.machineOf("controller-1"), stranger),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			return fmt.Errorf("want a refusal with %q, got %v", want, err)
		}
	}
	start := time.Now()
	if err := admin.run(ctx, "echo journey | roostd control alone"); err != nil {
		return err
	}
	for _, name := range []string{"controller-1", "worker-0"} {
		if err := j.awaitReport(ctx, name, start); err != nil {
			return err
		}
	}
	return errors.Join(j.roost(ctx, "host", "forget", "controller-3"), j.roost(ctx, "host", "forget", "controller-0"))
}

func (j *Journey) restoreToBlanks(ctx context.Context) error {
	if err := errors.Join(j.machineOf("controller-1").PowerOff(), j.replaceMachines()); err != nil {
		return err
	}
	start := time.Now()
	if err := j.seedController(ctx, "--restore", j.path("site.backup")); err != nil {
		return err
	}
	if err := j.growToThree(ctx); err != nil {
		return err
	}
	j.note("  from blank machines and a backup to three votes (target 3 min)", since(start))
	return j.awaitReport(ctx, "worker-0", start)
}

// replaceMachines takes blank machines for the three controllers, and names the first in the site file.
func (j *Journey) replaceMachines() error {
	var blanks []*lab.Machine
	for _, name := range []string{"b1", "b2", "b3"} {
		m, err := j.lab.Add(lab.Spec{Name: name, Kind: lab.Container, Root: j.controller.Root})
		if err != nil {
			return err
		}
		blanks = append(blanks, m)
	}
	file := j.path("site", "site.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	changed := strings.ReplaceAll(string(text), j.controller.MAC(), blanks[0].MAC())
	j.controller, j.fleet = blanks[0], slices.Concat(blanks[1:], j.fleet[2:])
	return os.WriteFile(file, []byte(changed), 0o644)
}

// awaitCopies waits until all three controllers have all releases. The site counts as safe with two copies, which
// is not enough where two controllers are lost.
func (j *Journey) awaitCopies(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	for {
		var releases []api.Release
		err := j.query(ctx, &releases, "release", "list")
		if err == nil && !slices.ContainsFunc(releases, func(r api.Release) bool { return len(r.Controllers) < 3 }) {
			return nil
		}
		if !linux.Sleep(ctx, 5*time.Second) {
			return fmt.Errorf("not every controller has the releases %+v: %v", releases, err)
		}
	}
}
