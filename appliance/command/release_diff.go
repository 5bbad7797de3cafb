package command

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/diff"
	"roost/images/vulnerability"
)

func releaseDiffCommand() *cobra.Command {
	var data securityData
	c := &cobra.Command{
		Use:   "diff FROM TO",
		Short: "Show what changes between two releases",
		Long: "Show what changes between two releases: steps without return, the kernel and its command line, " +
			"components, units, ports, setuid programs, packages, Go modules and files. With --data, also show " +
			"which vulnerabilities TO fixes; see roost release vulnerabilities. No image is downloaded.\n\n" +
			releaseForms,
		Example: "  roost release diff edge:1.0.0 edge:2.0.0\n" +
			"  roost release diff edge:1.0.0 out/depot --data tracker.json.gz\n" +
			"  roost release diff ./depot:edge:1.0.0 archive:edge.roost -o json",
		Args:              cli.Exact(2),
		ValidArgsFunction: completeReleasesOrFiles,
	}
	format := cli.WideFlag(c)
	key := releaseKeyFlag(c)
	data.define(c)
	c.RunE = func(c *cobra.Command, args []string) (err error) {
		var r diffReport
		r.From, err = readDocuments(c, args[0], *key, nil)
		if err != nil {
			return err
		}
		r.To, err = readDocuments(c, args[1], *key, r.From.sbom)
		if err != nil {
			return err
		}
		r.Diff = diff.Compare(r.From.release, r.To.release)
		for _, d := range []*documents{r.From, r.To} {
			if d.onlyDelta && d.sbom == nil {
				r.NotCompared = append(r.NotCompared, fmt.Sprintf("the SBOM of %s: its archive contains only a "+
					"delta; name the delta's base as FROM, and the archive as TO", d.release))
			}
		}
		if err := r.addVulnerabilities(c, &data); err != nil {
			return err
		}
		return printReport(c.OutOrStdout(), *format, r, r.write)
	}
	return c
}

type diffReport struct {
	From *documents `json:"from"`
	To   *documents `json:"to"`
	*diff.Diff
	Vulnerabilities *vulnerabilityDiff `json:"vulnerabilities,omitempty"`
}

type vulnerabilityDiff struct {
	Data        *securityData            `json:"data"`
	Fixed       []vulnerability.Finding  `json:"fixed"`
	Introduced  []vulnerability.Finding  `json:"introduced"`
	Remaining   int                      `json:"remaining"`   // issues of the second release, without unimportant ones
	NotAssessed []vulnerability.Omission `json:"notAssessed"` // omissions in the second release
}

// addVulnerabilities compares the issues of the releases, or records why it did not. Only bad data is an error.
func (r *diffReport) addVulnerabilities(c *cobra.Command, data *securityData) error {
	if data.Source == "" {
		r.NotCompared = append(r.NotCompared, "vulnerabilities: name the security data with --data")
		return nil
	}
	from, errFrom := data.image(r.From)
	to, errTo := data.image(r.To)
	if err := cmp.Or(errFrom, errTo); err != nil {
		r.NotCompared = append(r.NotCompared, "vulnerabilities: "+err.Error())
		return nil
	}
	reports, err := data.assess(c, from, to)
	if err != nil {
		return err
	}
	a := reports[0]
	b := reports[1]
	r.Vulnerabilities = &vulnerabilityDiff{data, a.Without(b), b.Without(a), len(important(b.Findings)), b.NotAssessed}
	return nil
}

func (r diffReport) write(s *sections) {
	fmt.Fprintf(s, "From:  %s\nTo:    %s\n", r.From.title(), r.To.title())
	if r.From.Digest == r.To.Digest {
		fmt.Fprintln(s, "\nBoth are the same release.")
		return
	}
	s.list("Blockers", r.Blockers)
	s.list("Steps without return", r.NoReturn)
	s.changes("System", r.System)
	s.changes("Kernel command line", r.CommandLine)
	s.changes("Kernel add-ons", r.Addons)
	s.changes("Drivers for the system disk", r.Drivers)
	s.changes("Components", r.Components)
	s.changes("Health gates", r.Gates)
	s.changes("Enabled units", r.Units)
	s.changes("Ports", r.Ports)
	s.changes("Setuid programs", r.Setuid)
	s.changes("State directories", r.State)
	s.packages(r.Packages)
	s.counted("Go modules", r.Modules, "were added or removed", func(c diff.Change) bool { return c.Kind != "changed" })
	s.files(r.Diff)
	if v := r.Vulnerabilities; v != nil {
		fixed := v.Fixed
		introduced := v.Introduced
		if !s.wide {
			fixed = important(fixed)
			introduced = important(introduced)
		}
		s.findings("Fixed by "+r.To.release.String(), fixed)
		s.findings("Introduced by "+r.To.release.String(), introduced)
		fmt.Fprintf(s,
			"\nIssues: %d fixed, %d introduced, %d remaining; see roost release vulnerabilities\nData:   %s\n",
			len(fixed), len(introduced), v.Remaining, v.Data.title())
		s.omissions("Not assessed for vulnerabilities", v.NotAssessed)
	}
	s.list("Not compared", r.NotCompared)
}

func (s *sections) changes(heading string, list []diff.Change) {
	var rows [][]string
	for _, c := range list {
		values := cmp.Or(c.From, c.To)
		if c.Kind != "added" && c.Kind != "removed" && c.From != c.To {
			values = dash(c.From) + " → " + dash(c.To)
		}
		rows = append(rows, []string{c.Kind, c.Name, values})
	}
	s.add(heading, rows)
}

// packages appends the changes of packages. The format table has one row for those of the same source and versions.
func (s *sections) packages(list []diff.Change) {
	heading := "Packages: " + countKinds(list)
	if !s.wide {
		groups := groupBy(list, func(c diff.Change) string { return c.Source + " " + c.From + " " + c.To })
		list = nil
		for _, group := range groups {
			if len(group) > 1 {
				group[0].Name = fmt.Sprintf("%s (%d packages)", group[0].Source, len(group))
			}
			list = append(list, group[0])
		}
		slices.SortStableFunc(list, func(a, b diff.Change) int { // routine upgrades last
			return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Name, b.Name))
		})
	}
	s.changes(heading, list)
}

// files appends the changes of files. The format table only counts those that a changed package or kernel explains.
func (s *sections) files(d *diff.Diff) {
	changed := map[string]bool{}
	for _, c := range d.Packages {
		changed[c.Name] = true
	}
	kernel := slices.ContainsFunc(d.System, func(c diff.Change) bool { return c.Name == "kernel" })
	list := slices.Clone(d.Files)
	for i := range list {
		list[i].From = ""
		list[i].To = ""
		if s.wide { // in place of the checksums
			list[i].From = list[i].Package
			list[i].To = list[i].Package
		}
	}
	s.counted("Files", list, "changed with packages", func(c diff.Change) bool {
		return changed[c.Package] || kernel && c.Package == "" && strings.HasPrefix(c.Name, diff.Modules) ||
			len(changed) > 0 && strings.HasPrefix(c.Name, "/usr/lib/sysimage/dpkg/")
	})
}

// counted appends changes of which the format table only counts the routine ones.
func (s *sections) counted(heading string, all []diff.Change, routine string, isRoutine func(diff.Change) bool) {
	heading += ": " + countKinds(all)
	shown := all
	if !s.wide {
		shown = slices.DeleteFunc(slices.Clone(all), isRoutine)
	}
	s.changes(heading, shown)
	if hidden := len(all) - len(shown); hidden > 0 {
		if len(shown) == 0 {
			fmt.Fprintf(s, "\n%s\n", heading)
		}
		fmt.Fprintf(s, "  not listed: %d that %s\n", hidden, routine)
	}
}

// countKinds returns a summary such as "2 added, 19 upgraded".
func countKinds(list []diff.Change) string {
	var counts []string
	groups := groupBy(list, func(c diff.Change) string { return c.Kind })
	slices.SortFunc(groups, func(a, b []diff.Change) int { return cmp.Compare(a[0].Kind, b[0].Kind) })
	for _, group := range groups {
		counts = append(counts, fmt.Sprintf("%d %s", len(group), group[0].Kind))
	}
	return strings.Join(counts, ", ")
}
