package site

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/lab"
	"roost/appliance/trust"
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
	s.Step("a controller is cut off from the others: the root key cannot make it the only one", s.refuseInPartition)
	s.Step("the others are lost: the root key makes it the only one", s.recoverWithRootKey)
	s.Step("the others rejoin, and the site joins a hub", s.rejoinAndJoinHub)
	s.Step("two controllers are destroyed: the site is recovered through the hub alone", s.recoverThroughHub)
}

func (s *site) replaceWitness(ctx context.Context) error {
	if err := s.JoinController(ctx, "controller-3"); err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "forget", "witness-0"); err != nil {
		return err
	}
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	if err := s.MachineOf("witness-0").PowerOff(); err != nil {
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
	if err := s.Controller.PowerOff(); err != nil {
		return err
	}
	if err := s.MachineOf("controller-3").PowerOff(); err != nil {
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
	if err := s.Roost(ctx, "host", "forget", "controller-3"); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "forget", "controller-0")
}

func (s *site) restoreToBlanks(ctx context.Context) error {
	if err := s.MachineOf("controller-1").PowerOff(); err != nil {
		return err
	}
	if err := s.replaceMachines(); err != nil {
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
	s.Controller = blanks[0]
	s.Fleet = slices.Concat(blanks[1:], s.Fleet[2:])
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

// survivor is the controller that is cut off from the two others, which are then lost.
const survivor = "controller-1"

func lostControllers() []string { return []string{"controller-0", "controller-2"} }

// memberOf returns the record of a member of the store.
func (s *site) memberOf(ctx context.Context, name string) (*api.Member, error) {
	status, err := s.SiteStatus(ctx)
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(status.Store.Members, func(m api.Member) bool { return m.Name == name })
	if i < 0 {
		return nil, fmt.Errorf("%s is not among the members %+v", name, status.Store.Members)
	}
	return &status.Store.Members[i], nil
}

// recoverQuorum returns the arguments of the verb.
func (s *site) recoverQuorum(more ...string) []string {
	return append([]string{"site", "recover-quorum", "--root-key", s.Path("site", "root.key")}, more...)
}

// signRecovery signs a request for the controller at url, and returns a function that sends it.
func (s *site) signRecovery(ctx context.Context, url string) (send func() error, err error) {
	own, _, err := client.Load(s.Path("config", "roost", e2e.SiteName+".json"))
	if err != nil {
		return nil, err
	}
	text, err := os.ReadFile(s.Path("site", "root.key"))
	if err != nil {
		return nil, err
	}
	key, err := trust.ParseRootKey(text)
	if err != nil {
		return nil, err
	}
	root, err := trust.OpenAuthority([]byte(own.Root), key)
	if err != nil {
		return nil, err
	}
	asRoot := &client.Context{URL: url, Root: own.Root, Certificate: own.Root, Key: string(text)}
	controller, err := asRoot.Client(func(c *client.Config) {
		c.Dial = s.Dial
		c.Tunnel = true
	})
	if err != nil {
		return nil, err
	}
	s.T.Cleanup(controller.Close)
	state, err := controller.QuorumState(ctx)
	if err != nil {
		return nil, err
	}
	request := api.QuorumRecovery{Host: state.Host, Challenge: state.Challenge, PoweredOff: lostControllers()}
	send = func() error {
		_, err := controller.RecoverQuorum(ctx, request)
		return err
	}
	return send, root.SignQuorumRecovery(&request)
}

// refuseInPartition leaves only the worker to show the others alive: it is served by one of them, and reaches all.
func (s *site) refuseInPartition(ctx context.Context) error {
	cutOff, err := s.memberOf(ctx, survivor)
	if err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"has quorum"}, s.recoverQuorum("--dry-run")...); err != nil {
		return err
	}
	var routes []string
	for _, name := range lostControllers() {
		other, err := s.memberOf(ctx, name)
		if err != nil {
			return err
		}
		routes = append(routes, "ip route add blackhole "+other.Address())
	}
	if err := s.Script(ctx, s.MachineOf(survivor), strings.Join(routes, " && ")); err != nil {
		return err
	}
	args := s.recoverQuorum("--controller", cutOff.URL, "--lost", strings.Join(lostControllers(), ","), "--yes")
	const evidence = "Host worker-0 reports that controller-0 is running"
	err = s.Poll(ctx, 2*time.Second, func() error { // until the controller has noticed the partition
		return s.Refused(ctx, []string{"another controller is alive"}, append(args, "--dry-run")...)
	})
	if err != nil {
		return err
	}
	return s.Refused(ctx, []string{evidence}, args...)
}

func (s *site) recoverWithRootKey(ctx context.Context) error {
	cutOff, err := s.memberOf(ctx, survivor)
	if err != nil {
		return err
	}
	send, err := s.signRecovery(ctx, cutOff.URL)
	if err != nil {
		return err
	}
	if err := s.Refusal(send(), "another controller is alive"); err != nil {
		return err
	}
	for _, name := range lostControllers() {
		if err := s.MachineOf(name).PowerOff(); err != nil {
			return err
		}
	}
	start := time.Now()
	err = s.Poll(ctx, 3*time.Second, func() error { // until the worker's sightings have expired
		return s.Roost(ctx, s.recoverQuorum("--dry-run")...)
	})
	if err != nil {
		return err
	}
	// although all checks would pass now
	err = s.Refusal(send(), "the request was used before")
	if err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"roost site recover-quorum"}, "host", "forget", "controller-0"); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"name each with --lost"}, s.recoverQuorum("--yes")...); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"must name each other member"},
		s.recoverQuorum("--yes", "--lost", "controller-0")...); err != nil {
		return err
	}
	if err := s.Refused(ctx, []string{"add --yes"},
		s.recoverQuorum("--lost", strings.Join(lostControllers(), ","))...); err != nil {
		return err
	}
	send, err = s.signRecovery(ctx, cutOff.URL)
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, s.recoverQuorum("--yes", "--lost", strings.Join(lostControllers(), ","))...); err != nil {
		return err
	}
	s.Figure("from the loss of two controllers to an active one, with the root key", e2e.Since(start))
	if err := s.Refusal(send(), "the request was used before"); err != nil { // it has the verb's challenge
		return err
	}
	return s.checkRecovered(ctx, start)
}

// checkRecovered checks that the worker follows the survivor, which has audited the recovery.
func (s *site) checkRecovered(ctx context.Context, start time.Time) error {
	if err := s.AwaitReport(ctx, "worker-0", start); err != nil {
		return err
	}
	var records []api.Record
	if err := s.Query(ctx, &records, "audit"); err != nil {
		return err
	}
	isRecovery := func(r api.Record) bool {
		return r.Action == "make controller the only one" && r.Actor == "root" &&
			strings.Contains(r.Detail, "confirmed as off: controller-0, controller-2")
	}
	if !slices.ContainsFunc(records, isRecovery) {
		return fmt.Errorf("the recovery is not in the audit log: %+v", records)
	}
	return nil
}
