package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/linux"
	"roost/test/lab"
	"roost/test/simulated"
)

const (
	busyHosts   = 200
	busyObjects = 50               // ConfigMaps of a kilobyte, each rewritten in every round
	busyRound   = 10 * time.Second // at least
	busyMemory  = 150              // MB, of each control plane
	storeQuota  = 512              // MiB
)

// busyPhases keep Kubernetes busy on three controllers to which many hosts report, in containers of the lab.
func (j *Journey) busyPhases(length time.Duration) []phase {
	controllers := []string{"controller-0", "controller-1", "controller-2"}
	return []phase{
		{"build the release kubernetes", j.buildShipped("kubernetes")},
		{"make a site that wants Kubernetes, and a lab of containers", j.makeCluster("1")},
		{"discover and install the first controller", j.installController},
		{"approve two more controllers", j.growToThree},
		{"each is a node", j.awaitNodes(controllers...)},
		{"a service answers by its name", j.callService},
		{"a network policy lets one client in", j.callPoliced},
		{"pods of all nodes answer, as the policy says", j.callEverywhere(len(controllers))},
		{
			fmt.Sprintf("%d simulated hosts report, and Kubernetes is busy for %s", busyHosts, length),
			func(ctx context.Context) error { return j.keepBusy(ctx, length, controllers) },
		},
	}
}

// keepBusy demands that no host is lost, no daemon restarts, the active controller stays, and memory and store keep to
// their budgets.
func (j *Journey) keepBusy(ctx context.Context, length time.Duration, controllers []string) error {
	site, err := j.simulation()
	if err != nil {
		return err
	}
	defer site.Admin.Close()
	stop, err := site.Workers(ctx, busyHosts, func(int) simulated.Dial { return j.dial })
	if err != nil {
		return err
	}
	defer stop()
	start, rounds := time.Now(), 0
	for ; time.Since(start) < length; rounds++ {
		began := time.Now()
		if err := errors.Join(j.churn(ctx, rounds), allOnline(ctx, site.Admin)); err != nil {
			return fmt.Errorf("round %d, after %s: %w", rounds, since(start), err)
		}
		if !linux.Sleep(ctx, busyRound-time.Since(began)) {
			return ctx.Err()
		}
	}
	j.note("  rounds, each with a new set of pods and "+strconv.Itoa(busyObjects)+" objects", strconv.Itoa(rounds))
	var wrong []error
	for _, name := range controllers {
		m := j.machineOf(name)
		wrong = append(wrong, j.undisturbed(ctx, m, start), j.judgePeak(ctx, m))
		size, err := j.inside(ctx, m, "du -m /var/lib/roost/control/etcd/member/snap/db | cut -f1")
		j.note("  store on "+m.Name, size+" MiB")
		if n, bad := strconv.Atoi(size); err != nil || bad != nil || n > storeQuota/2 {
			wrong = append(wrong, fmt.Errorf("%s has a store of %q MiB, over half its quota: %w", name, size, err))
		}
	}
	return errors.Join(wrong...)
}

// judgePeak judges the most memory that a control plane has had, which includes its hourly backup.
func (j *Journey) judgePeak(ctx context.Context, m *lab.Machine) error {
	const peak = `awk '/^VmHWM/ {print $2}' /proc/$(systemctl show --value -p MainPID roost-control.service)/status`
	text, err := j.inside(ctx, m, peak)
	if err != nil {
		return err
	}
	kibibytes, err := strconv.Atoi(text)
	megabytes := kibibytes << 10 / 1e6
	j.note("  most memory of the control plane on "+m.Name, fmt.Sprintf("%d MB", megabytes))
	if err == nil && megabytes > busyMemory {
		err = fmt.Errorf("the control plane on %s has used %d MB, wanted up to %d", m.Name, megabytes, busyMemory)
	}
	return err
}

// simulation returns the journey's site for simulated machines.
func (j *Journey) simulation() (*simulated.Site, error) {
	known, _, err := client.Load(j.path("config", "roost", "journey.json"))
	if err != nil {
		return nil, err
	}
	if known.Key == "" {
		key, err := os.ReadFile(j.path("config", "roost", "operator.key"))
		if err != nil {
			return nil, err
		}
		known.Key = string(key)
	}
	admin, err := known.Client(func(c *client.Config) { c.Dial = j.dial })
	return &simulated.Site{URL: known.URL, Root: known.Root, Admin: admin}, err
}

// churn rewrites objects, and replaces the pods of the web server.
func (j *Journey) churn(ctx context.Context, round int) error {
	var objects strings.Builder
	for i := range busyObjects {
		const object = "---\n{apiVersion: v1, kind: ConfigMap, metadata: {name: busy-%d}, data: {round: '%01000d'}}\n"
		fmt.Fprintf(&objects, object, i, round)
	}
	if _, err := j.kubectl(ctx, objects.String(), "apply", "--server-side", "-f", "-"); err != nil {
		return err
	}
	if _, err := j.kubectl(ctx, "", "rollout", "restart", "deployment/web"); err != nil {
		return err
	}
	_, err := j.kubectl(ctx, "", "rollout", "status", "deployment/web", "--timeout=3m")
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
