package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/lab/uplink"
	"roost/images/sleep"
	"roost/test/e2e"
	"roost/test/scenario"
)

const witness = "witness-0"

// The lines to the witness. Loss limits TCP to a few hundred kB/s, so whole databases and images cross the clean one.
var (
	clean = uplink.Line{Delay: 100 * time.Millisecond}
	near  = uplink.Line{Delay: 100 * time.Millisecond, Loss: 1}
	far   = uplink.Line{Delay: 500 * time.Millisecond, Loss: 1}
)

func describe(l uplink.Line) string { return fmt.Sprintf("at %s and %.0f %% loss", l.Delay, l.Loss) }

// buildWitness are the steps that build two releases for a witness in another subnet.
func (s *site) buildWitness() {
	s.T.Helper()
	s.routed = true
	s.Build("witness", "witness")
	s.BuildVersion("witness-2", "witness", "2.0.0")
}

// joinWitness approves the second server, and a witness that moves to another subnet when it is installed.
func (s *site) joinWitness(ctx context.Context) (err error) {
	s.wan, err = s.Lab.AddWAN()
	if err != nil {
		return err
	}
	s.T.Cleanup(func() { s.wan.Close() })
	s.wan.Set(clean)
	if err := s.Publish(ctx, "witness"); err != nil {
		return err
	}
	if err := s.approveWitness(ctx); err != nil {
		return err
	}
	if err := s.join(ctx, second); err != nil {
		return err
	}
	s.hosts = append(s.hosts, witness)
	s.witnesses = 1
	if err := s.AwaitVoters(ctx, 3); err != nil {
		return err
	}
	for _, name := range s.hosts {
		if err := s.await(ctx, func() error {
			return s.Script(ctx, s.machines[name], "journalctl --unit roost-control | grep 'timers for a WAN'")
		}); err != nil {
			return err
		}
	}
	return s.AwaitVoters(ctx, 3)
}

func (s *site) approveWitness(ctx context.Context) error {
	m, err := s.Add(ctx, e2e.Container("c5", "witness"))
	if err != nil {
		return err
	}
	s.machines[witness] = m
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	if err := s.awaitHost(ctx, m.MAC(), e2e.Discovered); err != nil {
		return err
	}
	network := "network: {ethernets: {eth0: {addresses: [10.79.0.2/24], routes: [{to: default, via: " +
		lab.RemoteGateway + "}]}}}"
	if err := os.WriteFile(s.Path("witness.yaml"), []byte(network), 0o600); err != nil {
		return err
	}
	approve := func(personality string) error {
		return s.Roost(ctx, "host", "approve", m.MAC(), "--personality", personality, "--as", witness,
			"--release", "witness:1.0.0", "--network", s.Path("witness.yaml"))
	}
	if err := s.Refusal(approve("worker"), "only for the personality witness"); err != nil {
		return err
	}
	return approve("witness")
}

// interruptUplink cuts the witness's uplink for times below and above the timeouts of the guard, the store and the
// monitors. The active controller must stay, and no client may wait as long as the monitors need for an election.
func (s *site) interruptUplink(ctx context.Context, line uplink.Line) error {
	active, err := s.Active(ctx)
	if err != nil {
		return err
	}
	event := fmt.Sprint("outages of an uplink of ", line.Delay)
	if err := s.sparing(s.except(witness), event, func(ctx context.Context) error {
		for _, seconds := range [][2]time.Duration{{5, 2}, {8, 8}, {8, 20}, {12, 4}, {4, 12}} { // up, down
			s.wan.Set(line)
			sleep.For(ctx, seconds[0]*time.Second)
			s.wan.Set(uplink.Line{Loss: 100})
			sleep.For(ctx, seconds[1]*time.Second)
		}
		s.wan.Set(line)
		if err := s.await(ctx, func() error { return s.checkUnstable(ctx) }); err != nil {
			return err
		}
		return s.awaitHealed(ctx)
	})(ctx); err != nil {
		return err
	}
	for name, pause := range s.longest {
		if strings.HasPrefix(name, event+":") && pause > scenario.Stretch(5*time.Second) {
			s.T.Errorf("%s is %s", name, pause)
		}
	}
	now, err := s.Active(ctx)
	if err == nil && now != active {
		return fmt.Errorf("the active controller was %s, and is %s", active, now)
	}
	return err
}

// checkUnstable checks that a server is not armed, although the witness answers again.
func (s *site) checkUnstable(ctx context.Context) error {
	var f api.HostFencing
	err := s.Query(ctx, &f, "host", "fence", first)
	if err == nil && (f.State() != "unarmed" || !strings.Contains(f.Reason(), "not stable yet")) {
		return fmt.Errorf("%s is %s: %s", first, f.State(), f.Reason())
	}
	return err
}

// promoteWitness makes the witness's monitor the leader, as the replacement of both servers would.
func (s *site) promoteWitness(ctx context.Context) error {
	if err := s.ceph(ctx, nil, "mon", "set-rank", witness, "0"); err != nil {
		return err
	}
	if err := s.await(ctx, func() error {
		var status cephStatus
		err := s.ceph(ctx, &status, "status")
		if err == nil && slices.Index(status.Quorum, witness) != 2 {
			return fmt.Errorf("the quorum is %v", status.Quorum)
		}
		return err
	}); err != nil {
		return err
	}
	return s.awaitHealed(ctx)
}

// measureWitness records the witness's memory and the clients of its monitor, and checks its ports.
func (s *site) measureWitness(ctx context.Context) error {
	m := s.machines[witness]
	memory, err := s.Exec(ctx, m, `cat /proc/[0-9]*/smaps_rollup 2>/dev/null |
		awk '/^Pss:/ {all += $2} /^Pss_Anon:/ {anon += $2} END {printf "%d MiB, %d MiB", all / 1024, anon / 1024}'`)
	if err != nil {
		return err
	}
	s.Figure("summed PSS of the witness: all, anonymous", memory)
	var sessions []struct {
		User string `json:"entity_name"`
		Peer string `json:"name"`
	}
	if err := s.ceph(ctx, &sessions, "tell", "mon."+witness, "sessions"); err != nil {
		return err
	}
	var users []string
	for _, session := range sessions {
		if !strings.HasPrefix(session.Peer, "mon.") {
			users = append(users, session.User)
		}
	}
	s.Figure("users of the witness's monitor, including this query's", fmt.Sprint(users))
	if err := s.Script(ctx, s.machines[first], "! grep -F 10.79.0.2 /etc/ceph/ceph.conf"); err != nil {
		return errors.Join(errors.New("the clients of a server may start with the witness's monitor"), err)
	}
	return s.CheckPorts(ctx, m, "witness")
}

// updateWitness installs the next release of the witness's recipe. New machines must still get that of the servers.
func (s *site) updateWitness(ctx context.Context) error {
	s.wan.Set(clean)
	defer s.wan.Set(near)
	return s.sparing(s.except(witness), "update of the witness", func(ctx context.Context) error {
		if err := s.UpdateAll("witness-2", witness)(ctx); err != nil {
			return err
		}
		var releases []api.Release
		if err := s.Query(ctx, &releases, "release", "list"); err != nil {
			return err
		}
		if i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Current }); i < 0 ||
			string(releases[i].Digest) != s.Digest("1") {
			return fmt.Errorf("the releases are %+v", releases)
		}
		return s.awaitHealed(ctx)
	})(ctx)
}
