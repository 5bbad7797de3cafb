package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

var (
	productPaths = strings.Fields("appliance builder images pxe recipes updater main.go go.mod go.sum")
	notProduct   = regexp.MustCompile(`_test\.go$|\.md$|/testdata/|test/[^/]*$`) // the last are fakes
)

// sourcesDigest identifies the product's sources and recipes in the work tree. Unlike a commit, it is not affected by
// tests, documents, records or a rebase.
func sourcesDigest(root string) (string, error) {
	args := []string{"ls-files", "-z", "--cached", "--others", "--exclude-standard", "--"}
	list, err := git(root, append(args, productPaths...)...)
	if err != nil {
		return "", fmt.Errorf("cannot list the sources; run this in a git clone: %w", err)
	}
	h := sha256.New()
	for _, name := range slices.Sorted(strings.SplitSeq(list, "\x00")) {
		if name == "" || notProduct.MatchString(name) {
			continue
		}
		content, err := os.ReadFile(filepath.Join(root, name))
		if errors.Is(err, fs.ErrNotExist) { // its removal is not committed yet
			continue
		}
		if err != nil {
			return "", err
		}
		fmt.Fprintf(h, "%x %s\n", sha256.Sum256(content), name)
	}
	return fmt.Sprintf("sha256:%x", h.Sum(nil)), nil
}

// Reasons why a scenario is pending, in the order in which make qualify runs them. A failure comes last, so that it
// does not use up the budget of each call.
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

// pending returns what remains to qualify the work tree.
func (t Table) pending(root string) ([]pending, error) {
	sources, err := sourcesDigest(root)
	if err != nil {
		return nil, err
	}
	var list []pending
	estimates := map[string]time.Duration{}
	for _, s := range t {
		r, err := readRecord(root, s.Name)
		if err != nil {
			return nil, err
		}
		estimates[s.Name] = s.estimate(r)
		p := pending{Scenario: s, estimate: estimates[s.Name] + estimates[s.After], measured: s.passedIn(r)}
		switch {
		case s.Tier == tierSoak:
		case r == nil:
			p.reason = neverRun
		case r.Shows != s.Shows:
			p.reason = revised
		case r.Sources != sources:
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
func (r *run) qualify(ctx context.Context, budgetText string) (err error) {
	start := time.Now()
	budget := time.Duration(math.MaxInt64)
	if budgetText != "" {
		budget, err = time.ParseDuration(budgetText)
		if err != nil || budget < 0 {
			return fmt.Errorf("cannot use the budget %q: want a duration such as BUDGET=2h, or 0 to list", budgetText)
		}
	}
	list, err := r.table.pending(".")
	if err != nil {
		return err
	}
	sources, err := sourcesDigest(".")
	if err != nil {
		return err
	}
	if changed, _ := changedFiles(".", "HEAD"); len(changed) > 0 && len(list) > 0 && budget > 0 {
		return fmt.Errorf("a run with uncommitted changes would not count; commit or stash %s", changed[0])
	}
	for _, p := range list {
		if len(r.table.missingBefore(p.Scenario, sources)) > 0 { // an earlier part failed, or did not fit
			continue
		}
		if ctx.Err() == nil && budget > 0 && p.estimate <= budget-time.Since(start).Truncate(time.Minute) {
			if err := r.soak(ctx, p.Name); err != nil {
				fmt.Fprintln(r.out, "FAIL:", err)
			}
			fmt.Fprintln(r.out)
		}
	}
	list, err = r.table.pending(".")
	if err != nil {
		return err
	}
	if len(list) == 0 {
		fmt.Fprintln(r.out, "Each scenario that a release needs has passed on these sources.")
		return nil
	}
	return reportMissing(r.out, list)
}

// reportMissing prints the pending scenarios, and returns an error with the next step.
func reportMissing(out io.Writer, list []pending) error {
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
	return errors.Join(table.Flush(), fmt.Errorf("not qualified: the missing scenarios take up to %.1f h; commit any "+
		"new records, and run make qualify again, with at least BUDGET=%.0fm%s",
		total.Hours(), math.Ceil(shortest.estimate.Minutes()), repeats))
}
