package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// TestRecovery takes a site whose records are encrypted through the loss of most of its controllers, and of all.
func TestRecovery(t *testing.T) {
	s := start(t, "recovery")
	s.BuildEdge()
	s.MakeSite(e2e.Containers("1"))
	s.Step("discover and install the first controller", s.InstallController)
	s.Step("give the site an SSH key", s.AllowLogin)
	s.Step("approve a second controller, and a small machine as witness", s.joinWitness)
	s.AddWorker()
	s.Step("a third controller replaces the witness", s.replaceWitness)
	s.Step("each controller fetches the release", s.awaitCopies)
	s.Step("two controllers are lost: an operator makes the last one the only one", s.goOnAlone)
	s.Step("the last one is lost: restore a site of three to blank machines", s.restoreToBlanks)
}

func (s *site) replaceWitness(ctx context.Context) error {
	if err := s.JoinController(ctx, "controller-3"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "forget", "witness-0"); err != nil {
		return err
	}
	if err := errors.Join(s.AwaitVoters(ctx, 3), s.MachineOf("witness-0").PowerOff()); err != nil {
		return err
	}
	return s.Roost(ctx, "site", "backup", s.Path("site.backup"))
}

// goOnAlone has only what an operator has on a real machine: the user admin.
func (s *site) goOnAlone(ctx context.Context) error {
	admin, err := s.logIn(ctx, "admin", "controller-1")
	if err != nil {
		return err
	}
	defer admin.Close()
	if err := errors.Join(s.Controller.PowerOff(), s.MachineOf("controller-3").PowerOff()); err != nil {
		return err
	}
	const stranger = "echo " + e2e.SiteName +
		" | setpriv --reuid=65534 --regid=65534 --clear-groups roostd control alone"
	for want, err := range map[string]error{
		"not the name of the site": admin.run(ctx, "echo other | roostd control alone"),
		"as the user admin":        s.Script(ctx, s.MachineOf("controller-1"), stranger),
	} {
		if err == nil || !strings.Contains(err.Error(), want) {
			return fmt.Errorf("want a refusal with %q, got %v", want, err)
		}
	}
	start := time.Now()
	if err := admin.run(ctx, "echo "+e2e.SiteName+" | roostd control alone"); err != nil {
		return err
	}
	for _, name := range []string{"controller-1", "worker-0"} {
		if err := s.AwaitReport(ctx, name, start); err != nil {
			return err
		}
	}
	return errors.Join(s.Roost(ctx, "host", "forget", "controller-3"), s.Roost(ctx, "host", "forget", "controller-0"))
}

func (s *site) restoreToBlanks(ctx context.Context) error {
	if err := errors.Join(s.MachineOf("controller-1").PowerOff(), s.replaceMachines()); err != nil {
		return err
	}
	start := time.Now()
	if err := s.SeedController(ctx, "--restore", s.Path("site.backup"), "--old-host-is-off"); err != nil {
		return err
	}
	if err := s.GrowToThree(ctx); err != nil {
		return err
	}
	s.Figure("from blank machines and a backup to three votes (target 3 min)", e2e.Since(start))
	return s.AwaitReport(ctx, "worker-0", start)
}

// replaceMachines takes blank machines for the three controllers, and names the first in the site file.
func (s *site) replaceMachines() error {
	var blanks []*lab.Machine
	for _, name := range []string{"b1", "b2", "b3"} {
		m, err := s.Lab.Add(lab.Spec{Name: name, Kind: lab.Container, Root: s.Controller.Root})
		if err != nil {
			return err
		}
		blanks = append(blanks, m)
	}
	file := s.Path("site", "site.yaml")
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	changed := strings.ReplaceAll(string(text), s.Controller.MAC(), blanks[0].MAC())
	s.Controller, s.Fleet = blanks[0], slices.Concat(blanks[1:], s.Fleet[2:])
	return os.WriteFile(file, []byte(changed), 0o644)
}

// awaitCopies waits until all three controllers have all releases. The site counts as safe with two copies, which
// is not enough where two controllers are lost.
func (s *site) awaitCopies(ctx context.Context) error {
	return s.Eventually(ctx, func() error {
		var releases []api.Release
		err := s.Query(ctx, &releases, "release", "list")
		if slices.ContainsFunc(releases, func(r api.Release) bool { return len(r.Controllers) < 3 }) {
			return fmt.Errorf("not every controller has the releases %+v", releases)
		}
		return err
	})
}
