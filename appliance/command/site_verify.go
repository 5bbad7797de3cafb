package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

func siteVerifyCommand() *cobra.Command {
	c := &cobra.Command{
		Use: "verify", Short: "Check and measure the hardware and the network of all hosts",
		Long: "Check the firmware, KVM, IOMMU, watchdog, BMC and clock of each host. Measure its fsync latency, its " +
			"scheduling latency with a real-time kernel, and the MTU and throughput between hosts. Test a volume " +
			"in Ceph, a pod on each node of Kubernetes, and a VM on each hypervisor. Nothing is restarted. The " +
			"command fails if a check fails.\n\nWith --drill, drain one host instead, and time a real watchdog " +
			"reset, a fence and its return. The host restarts twice, without a shutdown.\n\n" +
			"The measurements have these limits:\n\n" +
			"  CHECK       MEASURES                                WARNING     FAILURE\n" +
			"  clock       offset from the active controller       50 ms       500 ms\n" +
			"  fsync       99th percentile on the system disk      10 ms       250 ms\n" +
			"  latency     worst wakeup of a real-time thread      100 µs      1 ms\n" +
			"  throughput  one TCP connection to the next host     500 Mbit/s  100 Mbit/s\n\n" +
			"The latency is that of the isolated CPUs that no pod or VM has for itself, with any kernel. On a host " +
			"without isolated CPUs, it is that of the platform's.\n\n" +
			"The network checks use TCP and UDP port 7446 between the hosts of each subnet. They do not cover " +
			"routers or the networks of VMs. The test pods and VMs need no download, and their names begin with " +
			"roost-verify.\n\n" +
			"A drill raises the alarms of a failed host, and counts toward the three fences in 24 hours that " +
			"lock a host. The host stays locked if the drill fails or you interrupt the command; roost host " +
			"unlock cancels a drill.",
		Example: "  roost site verify\n  roost site verify --drill worker-0\n  roost site verify --last -o json",
		Args:    cli.Exact(0),
	}
	format := cli.OutputFlag(c)
	var want api.VerificationRequest
	c.Flags().StringVar(&want.Drill, "drill", "", "reset and fence this `HOST`, after a drain")
	c.Flags().BoolVar(&want.Force, "force", false, "drill the host even if the site or its workloads need it")
	yes := c.Flags().Bool("yes", false, "do not ask for confirmation")
	last := c.Flags().Bool("last", false, "only print the latest results of the checks and of all drills")
	c.MarkFlagsMutuallyExclusive("drill", "last")
	cli.Offer(c, "drill", completeHosts)
	c.RunE = func(c *cobra.Command, _ []string) error {
		if want.Drill == "" && (want.Force || c.Flags().Changed("drill")) {
			return cli.Usage(c, errors.New("name the host with --drill HOST"))
		}
		site, err := connect(c)
		if err != nil {
			return err
		}
		defer site.Close()
		var v *api.Verification
		switch {
		case *last:
			v, err = site.Verification(c.Context())
		case want.Drill != "":
			v, err = drillHost(c, site, want, *yes)
		default:
			v, err = runVerification(c, site, want)
		}
		if v == nil || err != nil && v.ID == "" {
			return err
		}
		return errors.Join(printVerification(c.OutOrStdout(), v, *format), err)
	}
	return cli.CleansUp(c)
}

// runVerification starts a verification, and returns it with its own results once it has ended.
func runVerification(c *cobra.Command, site *client.Client, want api.VerificationRequest) (*api.Verification, error) {
	v, err := site.Verify(c.Context(), want)
	if err != nil {
		return nil, err
	}
	options := follow.Options{
		Subject: "the verification",
		Hint:    fmt.Sprintf("roost site verify --last%s shows it", cli.SiteFlag(c)),
	}
	err = follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		now, err := site.Verification(ctx)
		if err != nil {
			return follow.Progress{}, err
		}
		if now.ID != v.ID {
			const text = "cannot show the results: another verification has started; use --last"
			return follow.Failed(errors.New(text)), nil
		}
		v = now
		if v.State != api.Running {
			return follow.Progress{Done: true}, nil
		}
		return follow.Step(v.Step), nil
	})
	if err != nil {
		return nil, err
	}
	v.Results = v.LastResults()
	return v, nil
}

// drillHost drains a host, asks, and runs the drill. It unlocks the host unless the drill has found a fault.
func drillHost(
	c *cobra.Command, site *client.Client, want api.VerificationRequest, yes bool,
) (*api.Verification, error) {
	ctx := c.Context()
	plan, err := site.Verify(ctx, api.VerificationRequest{Drill: want.Drill, DryRun: true})
	if err != nil {
		return nil, err
	}
	if err := api.Refusal("drill", plan.Drill.Name, plan.Blockers, want.Force); err != nil {
		return nil, err
	}
	if !yes && cli.Terminal(c) == nil {
		return nil, cli.Confirm(c, false, "") // refuses before the drain
	}
	lock, err := site.Lock(ctx, plan.Drill.Host, api.AdminRequest{DryRun: true})
	if err != nil {
		return nil, err
	}
	h := lock.Host
	if _, err := site.Lock(ctx, h.ID, api.AdminRequest{Force: want.Force && len(lock.Blockers) > 0}); err != nil {
		return nil, err
	}
	remains := fmt.Errorf("%s remains locked until you run roost host unlock %[1]s%s", h.Name, cli.SiteFlag(c))
	if _, err := awaitHost(c, &cli.Wait{On: true, Timeout: 30 * time.Minute}, site, h, isLocked); err != nil {
		return nil, errors.Join(err, remains)
	}
	question := "Reset " + h.Name + " twice, without a shutdown?"
	if len(plan.Blockers) > 0 {
		question = "Warning: " + api.Reasons(plan.Blockers) + ". " + question
	}
	var v *api.Verification
	if err = cli.Confirm(c, yes, question); err != nil {
		err = errors.New("canceled; the host was drained, but not reset")
	} else {
		v, err = runVerification(c, site, want)
		if err != nil || countChecks(v, api.CheckFailed) > 0 {
			return v, errors.Join(err, remains)
		}
	}
	if h.Lock == nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
		defer cancel()
		if _, failed := site.Unlock(ctx, h.ID, api.AdminRequest{}); failed != nil {
			err = errors.Join(err, failed, remains)
		}
	}
	return v, err
}

func countChecks(v *api.Verification, status api.CheckStatus) (n int) {
	for _, r := range v.Results {
		if r.Status == status {
			n++
		}
	}
	return n
}

// printVerification prints the report, and returns an error unless it is complete and without failures.
func printVerification(w io.Writer, v *api.Verification, format string) error {
	if v.ID == "" {
		return errors.New("the site has not been verified; run roost site verify")
	}
	t := cli.Table{Head: []string{"HOST", "CHECK", "RESULT", "DETAIL"}, Value: v}
	var remedies []string
	hosts := map[string][]string{} // by check and remedy
	for _, r := range v.Results {
		t.Rows = append(t.Rows, []string{r.Name, r.Check, string(r.Status), r.Detail})
		if key := r.Check + "\n" + r.Remedy; r.Remedy != "" {
			if hosts[key] == nil {
				remedies = append(remedies, key)
			}
			hosts[key] = append(hosts[key], r.Name)
		}
	}
	if err := t.Print(w, format); err != nil {
		return err
	}
	failures := countChecks(v, api.CheckFailed)
	if format == "table" {
		for _, key := range remedies {
			check, remedy, _ := strings.Cut(key, "\n")
			fmt.Fprintf(w, "\n%s on %s:\n  %s\n", cli.Printable(check),
				cli.Printable(strings.Join(slices.Compact(hosts[key]), ", ")), cli.Printable(remedy))
		}
		fmt.Fprintf(w, "\nPassed: %d, warnings: %d, failed: %d, skipped: %d.\n", countChecks(v, api.CheckPassed),
			countChecks(v, api.CheckWarning), failures, countChecks(v, api.CheckSkipped))
	}
	switch {
	case v.State != api.Done:
		return fmt.Errorf("the verification is not complete: %s", v.Step)
	case failures > 0:
		return &cli.FindingsError{Text: fmt.Sprintf("%d of %d checks failed", failures, len(v.Results))}
	}
	return nil
}
