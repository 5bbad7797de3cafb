package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"text/tabwriter"
	"time"
)

// Reasons why a scenario is pending, in the order in which they are listed and run.
const (
	neverRun = "never run"
	revised  = "ran with other checks"
	outdated = "ran on other sources"
	modified = "ran with uncommitted changes"
)

var pendingOrder = []string{neverRun, revised, outdated, modified, failed}

// pending is a scenario that a release needs, and that has not passed on these sources.
type pending struct {
	Scenario
	reason   string
	estimate time.Duration // duration, with that of the scenario that it comes after
	measured bool          // the estimate is not its limit
	seed     uint64        // seed of a failed run
}

// pending returns what remains until the work tree has passed the gate, or with tierQualify also the groups.
func (t Table) pending(root, upTo string) ([]pending, error) {
	sources, err := sourcesDigest(root)
	if err != nil {
		return nil, err
	}
	var list []pending
	estimates := map[string]time.Duration{}
	inputs := map[*Group]string{}
	for _, s := range t {
		r, err := readRecord(root, s.Name)
		if err != nil {
			return nil, err
		}
		if inputs[s.inputs] == "" && upTo == tierQualify {
			inputs[s.inputs], err = s.inputs.digest(root)
			if err != nil {
				return nil, err
			}
		}
		manual, err := s.documentsDigest(root)
		if err != nil {
			return nil, err
		}
		estimates[s.Name] = s.estimate(r)
		p := pending{Scenario: s, estimate: estimates[s.Name] + estimates[s.After], measured: s.passedIn(r)}
		switch {
		case s.Tier == tierSoak, s.Tier == tierQualify && upTo != tierQualify:
		case r == nil:
			p.reason = neverRun
		case r.Shows != s.Shows:
			p.reason = revised
		case s.inputs == nil && r.Sources != sources, r.Inputs != inputs[s.inputs], r.Manual != manual:
			p.reason = outdated
		case r.Result != passed:
			p.reason = failed
			p.seed = r.Seed
		case r.Modified: // nobody can tell which tests ran
			p.reason = modified
		}
		if p.reason != "" {
			for _, earlier := range t.missingBefore(s, sources) { // with one reason, the parts keep their order
				if i := slices.IndexFunc(list, func(q pending) bool { return q.Name == earlier.Name }); i >= 0 {
					p.reason = list[i].reason
				} else {
					list = append(list, pending{Scenario: earlier, reason: p.reason, estimate: estimates[earlier.Name]})
				}
			}
			// Running it also records the scenario that it comes after.
			list = append(slices.DeleteFunc(list, func(first pending) bool { return first.Name == s.After }), p)
			delete(estimates, s.After) // a build is cached for the others
		}
	}
	slices.SortStableFunc(list, func(a, b pending) int {
		return slices.Index(pendingOrder, a.reason) - slices.Index(pendingOrder, b.reason)
	})
	return list, nil
}

// passedIn reports whether a record, which may be nil, shows that all of today's checks have passed.
func (s Scenario) passedIn(r *Record) bool {
	return r != nil && r.Result == passed && r.Shows == s.Shows
}

// estimate returns the duration of the last run if that passed, and otherwise the limit.
func (s Scenario) estimate(r *Record) time.Duration {
	if s.passedIn(r) {
		if took, err := time.ParseDuration(r.Duration); err == nil {
			return took
		}
	}
	return cmp.Or(s.Limit, time.Hour)
}

// qualify runs and records the pending scenarios that fit into the budget, and prints those that remain. It never stops
// a scenario for the budget's sake, because that would waste the time already spent.
func (r *run) qualify(ctx context.Context, upTo, budgetText string) (err error) {
	start := time.Now()
	budget := time.Duration(math.MaxInt64)
	if budgetText != "" {
		budget, err = time.ParseDuration(budgetText)
		if err != nil || budget < 0 {
			return fmt.Errorf("cannot use the budget %q: want a duration such as BUDGET=2h, or 0 to list", budgetText)
		}
	}
	list, err := r.table.pending(".", upTo)
	if err != nil {
		return err
	}
	if changed, _ := changedFiles(".", "HEAD"); len(changed) > 0 && len(list) > 0 && budget > 0 {
		return fmt.Errorf("a run with uncommitted changes would not count; commit or stash %s", changed[0])
	}
	if budget > 0 {
		fits := func(p pending) bool { return p.estimate <= budget-time.Since(start).Truncate(time.Minute) }
		if err := r.runPending(ctx, list, fits); err != nil {
			return err
		}
	}
	list, err = r.table.pending(".", upTo)
	if err != nil {
		return err
	}
	if len(list) == 0 {
		fmt.Fprintf(r.out, "Each scenario of make %s has passed on these sources.\n", upTo)
		return nil
	}
	return reportMissing(r.out, upTo, list)
}

// runPending runs and records the scenarios that fit when their turn comes. They share one fixture, so each release is
// built once.
func (r *run) runPending(ctx context.Context, list []pending, fits func(pending) bool) error {
	sources, err := sourcesDigest(".")
	if err != nil {
		return err
	}
	var all Table
	for _, p := range list {
		all = append(all, p.Scenario)
	}
	if err := r.provide(ctx, all...); err != nil { // apt cannot run in two lanes at once
		return err
	}
	fixture, err := os.MkdirTemp("", "roost-fixture-")
	if err != nil {
		return err
	}
	inLanes(list, func(p pending, beside bool) {
		blocked := len(r.table.missingBefore(p.Scenario, sources)) > 0 // an earlier part failed, or did not fit
		if blocked || ctx.Err() != nil || !fits(p) {
			return
		}
		if now, _ := sourcesDigest("."); now != sources { // the fixture has the program of the earlier sources
			return
		}
		one := &run{table: r.table, fixture: fixture, stderr: r.stderr, out: r.out}
		if beside {
			one.out = laneOutput{r, p.Name + " | "}
		}
		if err := one.soak(ctx, p.Name); err != nil {
			fmt.Fprintln(one.out, "FAIL:", err)
		}
		fmt.Fprintln(one.out)
	})
	return os.RemoveAll(fixture)
}

// reportMissing prints the pending scenarios, and returns an error with the next step.
func reportMissing(out io.Writer, target string, list []pending) error {
	var total time.Duration
	var repeats string
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "MISSING\tREASON\tESTIMATE")
	for _, p := range list {
		total += p.estimate
		estimate := fmt.Sprintf("%.0fm", math.Ceil(p.estimate.Minutes()))
		if !p.measured {
			estimate += " (limit)"
		}
		fmt.Fprintf(table, "%s\t%s\t%s\n", p.Name, p.reason, estimate)
		if p.reason == failed && p.seed != 0 {
			repeats += fmt.Sprintf("\nTo repeat a failure: make soak NAME=%s SEED=%d", p.Name, p.seed)
		}
	}
	shortest := slices.MinFunc(list, func(a, b pending) int { return cmp.Compare(a.estimate, b.estimate) })
	return errors.Join(table.Flush(), fmt.Errorf("the missing scenarios take up to %.1f h, one after another; commit "+
		"any new records, and run make %s again, with at least BUDGET=%.0fm%s",
		total.Hours(), target, math.Ceil(shortest.estimate.Minutes()), repeats))
}
