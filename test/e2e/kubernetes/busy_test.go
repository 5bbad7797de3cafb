package kubernetes

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
	"roost/test/simulated"
)

const (
	busyHosts   = 200
	busyObjects = 50               // ConfigMaps of a kilobyte, each rewritten in every round
	busyRound   = 10 * time.Second // at least
	busyMemory  = 150              // MB, of each control plane
	storeQuota  = 512              // MiB
)

var busyTime = flag.Duration("duration", 25*time.Minute, "how long TestBusy keeps the site busy")

// TestBusy keeps Kubernetes busy on three controllers, which are containers, while many simulated hosts report.
func TestBusy(t *testing.T) {
	s := start(t, "endurance/kubernetes")
	controllers := []string{"controller-0", "controller-1", "controller-2"}
	s.Build("1", "kubernetes")
	s.MakeSite(e2e.Containers("1"), "--kubernetes")
	s.Step("discover and install the first controller", s.InstallController)
	s.Step("approve two more controllers", s.GrowToThree)
	s.Step("each is a node", s.awaitNodes(controllers...))
	s.Step("each runs an API server", s.awaitServers)
	s.StartWorkload()
	s.Step("the network policy applies to pods on all nodes", s.callEverywhere(len(controllers)))
	s.Step(fmt.Sprintf("%d simulated hosts report, and Kubernetes is busy for %s", busyHosts, *busyTime),
		func(ctx context.Context) error { return s.keepBusy(ctx, *busyTime, controllers) })
}

// keepBusy checks that no host is lost, no daemon restarts, the active controller stays, and memory and store keep to
// their budgets.
func (s *site) keepBusy(ctx context.Context, length time.Duration, controllers []string) error {
	hosts, err := s.simulation()
	if err != nil {
		return err
	}
	defer hosts.Admin.Close()
	stop, err := hosts.Workers(ctx, busyHosts, func(int) simulated.Dial { return s.Dial })
	if err != nil {
		return err
	}
	defer stop()
	backedUp, err := s.AgeBackups(ctx, s.Controller)
	if err != nil {
		return err
	}
	start := time.Now()
	rounds := 0
	for ; time.Since(start) < length; rounds++ {
		began := time.Now()
		s.Progress(fmt.Sprint("round ", rounds))
		if err := s.churn(ctx, rounds); err != nil {
			return fmt.Errorf("round %d, after %s: %w", rounds, e2e.Since(start), err)
		}
		if err := allOnline(ctx, hosts.Admin); err != nil {
			return fmt.Errorf("round %d, after %s: %w", rounds, e2e.Since(start), err)
		}
		if !sleep.For(ctx, busyRound-time.Since(began)) {
			return ctx.Err()
		}
	}
	s.Figure("rounds, each with a new set of pods and "+strconv.Itoa(busyObjects)+" objects", strconv.Itoa(rounds))
	errs := []error{backedUp()}
	for _, name := range controllers {
		m := s.MachineOf(name)
		errs = append(errs, s.CheckNoRestart(ctx, m, start), s.checkPeak(ctx, m))
		size, err := s.Exec(ctx, m, "du -m /var/lib/roost/control/etcd/member/snap/db | cut -f1")
		s.Figure("store on "+m.Name, size+" MiB")
		if n, bad := strconv.Atoi(size); err != nil || bad != nil || n > storeQuota/2 {
			errs = append(errs, fmt.Errorf("%s has a store of %q MiB, over half its quota: %w", name, size, err))
		}
	}
	return errors.Join(errs...)
}

// checkPeak checks the peak memory of a control plane, which includes its hourly backup.
func (s *site) checkPeak(ctx context.Context, m *lab.Machine) error {
	const peak = `awk '/^VmHWM/ {print $2}' /proc/$(systemctl show --value -p MainPID roost-control.service)/status`
	text, err := s.Exec(ctx, m, peak)
	if err != nil {
		return err
	}
	kibibytes, err := strconv.Atoi(text)
	megabytes := kibibytes << 10 / 1e6
	s.Figure("peak memory of the control plane on "+m.Name, fmt.Sprintf("%d MB", megabytes))
	if err == nil && megabytes > busyMemory {
		err = fmt.Errorf("the control plane on %s has used %d MB, wanted up to %d", m.Name, megabytes, busyMemory)
	}
	return err
}

// simulation returns the site for simulated machines.
func (s *site) simulation() (*simulated.Site, error) {
	known, _, err := client.Load(s.Path("config", "roost", e2e.SiteName+".json"))
	if err != nil {
		return nil, err
	}
	if known.Key == "" {
		key, err := os.ReadFile(s.Path("config", "roost", "operator.key"))
		if err != nil {
			return nil, err
		}
		known.Key = string(key)
	}
	admin, err := known.Client(func(c *client.Config) { c.Dial = s.Dial })
	return &simulated.Site{URL: known.URL, Root: known.Root, Admin: admin}, err
}

// churn rewrites objects, and replaces the pods of the web server.
func (s *site) churn(ctx context.Context, round int) error {
	var objects strings.Builder
	for i := range busyObjects {
		const object = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: busy-%d}, data: {round: '%01000d'}}\n"
		fmt.Fprintf(&objects, object, i, round)
	}
	if _, err := s.Kubectl(ctx, objects.String(), "apply", "--server-side", "-f", "-"); err != nil {
		return err
	}
	if _, err := s.Kubectl(ctx, "", "rollout", "restart", "deployment/web"); err != nil {
		return err
	}
	_, err := s.Kubectl(ctx, "", "rollout", "status", "deployment/web", e2e.KubectlTimeout)
	return err
}

func allOnline(ctx context.Context, site *client.Client) error {
	hosts, _, err := site.Hosts(ctx)
	for _, h := range hosts {
		if h.Availability == api.Offline {
			err = errors.Join(err, fmt.Errorf("host %s is offline: %s", h.Name, h.Reason))
		}
	}
	return err
}
