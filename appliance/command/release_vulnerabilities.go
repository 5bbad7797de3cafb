package command

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
	"roost/images/vulnerability"
)

func releaseVulnerabilitiesCommand() *cobra.Command {
	var data securityData
	var failOn, goSource string
	c := &cobra.Command{
		Use:   "vulnerabilities RELEASE",
		Short: "List the known vulnerabilities of a release's Debian packages and Go modules",
		Long: "List the known vulnerabilities of a release's Debian packages and Go modules, with and without a fix. " +
			"This computer downloads the data of Debian's security tracker and the Go vulnerability database, unless " +
			"--data and --go-data name files; nothing about the release is sent. Vendors' packages and backports " +
			"are listed as not assessed, but the Go modules in them are assessed.\n\n" + releaseForms +
			"\n\nWith --fail-on, the exit status is 4 if there are such issues, and else 1 if data is missing, or " +
			"older than --max-age or the release's kernel. Issues that Debian rates as unimportant do not count.",
		Example: "  roost release vulnerabilities edge:2.0.0\n" +
			"  roost release vulnerabilities out/depot --data tracker.json.gz \\\n" +
			"    --go-data vulndb.zip --fail-on fixable",
		Args:              cli.Exact(1),
		ValidArgsFunction: cli.FirstArg(completeReleasesOrFiles),
	}
	format := cli.WideFlag(c)
	key := releaseKeyFlag(c)
	data.define(c)
	c.Flags().StringVar(&goSource, "go-data", "",
		"file or URL with the Go vulnerability database, or none to leave Go modules out")
	c.Flags().StringVar(&failOn, "fail-on", "", "issues that cause exit status 4: fixable or any")
	cli.Restrict(c, "fail-on", "fixable", "any")
	c.RunE = func(c *cobra.Command, args []string) error {
		d, err := readDocuments(c, args[0], *key, nil)
		if err != nil {
			return err
		}
		image, err := data.image(d)
		if err != nil {
			return err
		}
		if data.Source == "" { // otherwise this computer may have no internet access
			data.Source = vulnerability.URL
			goSource = cmp.Or(goSource, vulnerability.GoURL)
		}
		reports, err := data.assess(c, image)
		if err != nil {
			return err
		}
		value := vulnerabilityReport{Release: d, Data: &data, Report: reports[0]}
		value.needsGoData = goSource == "" && len(d.release.Inventory.Modules) > 0
		if goSource != "" && goSource != noGoData {
			value.GoData = &securityData{Source: goSource, maxAge: data.maxAge}
			if err := value.GoData.assessModules(c, value.Report); err != nil {
				return err
			}
		}
		if err := printReport(c.OutOrStdout(), *format, value, value.write); err != nil || failOn == "" {
			return err
		}
		return value.check(failOn)
	}
	return c
}

type vulnerabilityReport struct {
	Release *documents    `json:"release"`
	Data    *securityData `json:"data"`
	GoData  *securityData `json:"goData,omitempty"`
	*vulnerability.Report

	needsGoData bool // the release has Go modules, which were neither assessed nor left out on purpose
}

// check returns the error for --fail-on.
func (r vulnerabilityReport) check(failOn string) error {
	n := len(r.with(vulnerability.FixAvailable, false))
	if failOn == "any" {
		n = len(important(r.Findings))
	}
	switch {
	case n > 0:
		return &cli.FindingsError{Text: fmt.Sprintf("%s fails --fail-on %s; issues: %d", r.Release.release, failOn, n)}
	case r.Data.Stale || r.GoData != nil && r.GoData.Stale:
		return fmt.Errorf("cannot pass %s: the security data is too old; download it again, or raise --max-age",
			r.Release.release)
	case r.PredatesKernel:
		return fmt.Errorf("cannot pass %s: the security data predates its kernel; %s; for a kernel of another suite, "+
			"name that with --suite", r.Release.release, downloadHint)
	case r.needsGoData:
		return fmt.Errorf("cannot pass %s: its Go modules need the Go vulnerability database; %s, or leave them out "+
			"with --go-data none", r.Release.release, goDownloadHint)
	}
	return nil
}

// with returns the findings of a status.
func (r vulnerabilityReport) with(status string, unimportant bool) []vulnerability.Finding {
	return slices.DeleteFunc(slices.Clone(r.Findings),
		func(f vulnerability.Finding) bool { return f.Status != status || f.Unimportant() && !unimportant })
}

func important(findings []vulnerability.Finding) []vulnerability.Finding {
	return slices.DeleteFunc(slices.Clone(findings), vulnerability.Finding.Unimportant)
}

func (r vulnerabilityReport) write(s *sections) {
	fmt.Fprintf(s, "Release:   %s\nData:      %s\nAssessed:  %d source packages of Debian %s\n",
		r.Release.title(), r.Data.title(), r.Assessed, r.Suite)
	if r.GoData != nil {
		fmt.Fprintf(s, "Go data:   %s\nAssessed:  %d Go modules\n", r.GoData.title(), r.Modules)
	}
	s.findings("Fix available", r.with(vulnerability.FixAvailable, s.wide))
	s.findings("No fix yet", r.with(vulnerability.NoFix, s.wide))
	s.findings("Undetermined", r.with(vulnerability.Undetermined, s.wide))
	shown := len(important(r.Findings))
	if r.PredatesKernel {
		fmt.Fprintln(s, "\nThe kernel is not assessed: the data is older than the release, or is for another suite.")
	} else if shown == 0 {
		fmt.Fprintln(s, "\nThe assessed packages have no known issues of importance.")
	}
	if hidden := len(r.Findings) - shown; hidden > 0 && !s.wide {
		fmt.Fprintf(s, "\nIssues that Debian rates as unimportant: %d; -o wide lists all issues.\n", hidden)
	}
	s.omissions("Not assessed", r.NotAssessed)
	if len(r.with(vulnerability.FixAvailable, false)) > 0 {
		fmt.Fprintln(s, "\nTo get the fixes, run roost lock RECIPE --update, and build a new version. "+
			"A Go module needs a newer build of the program that contains it.")
	}
}

// findings appends one row for each source package, with its most urgent issue and the version that fixes all. The
// wide format has one row for each issue.
func (s *sections) findings(heading string, findings []vulnerability.Finding) {
	if len(findings) == 0 {
		return
	}
	rows := [][]string{{"SOURCE", "VERSION", "FIXED IN", "URGENCY", "ISSUES"}}
	for _, group := range groupBy(findings, func(f vulnerability.Finding) string {
		if s.wide {
			return fmt.Sprint(f.Source, " ", f.Version, " ", f.ID)
		}
		return fmt.Sprint(f.Source, " ", f.Version)
	}) {
		f := group[0]
		last := slices.MaxFunc(group, func(a, b vulnerability.Finding) int {
			return a.FixedVersion.Compare(b.FixedVersion)
		})
		row := []string{
			f.Source, string(f.Version), dash(string(last.FixedVersion)), f.Urgency, andMore(f.ID, len(group)),
		}
		if s.wide {
			row = append(row, fmt.Sprintf("%.80s", cmp.Or(f.Note, f.Description)))
		}
		rows = append(rows, row)
	}
	s.add(fmt.Sprintf("%s: %d", heading, len(findings)), rows)
}

func (s *sections) omissions(heading string, list []vulnerability.Omission) {
	reasons := map[string]string{
		vulnerability.GoModule: "Go modules", vulnerability.Vendor: "vendors' packages",
		vulnerability.Backport: "backports", vulnerability.SignedLoader: "signed boot loaders",
		vulnerability.OtherSuite: "newer than the data, or of another suite",
	}
	var rows [][]string
	for _, group := range groupBy(list, func(o vulnerability.Omission) string { return o.Reason }) {
		if !s.wide {
			rows = append(rows, []string{reasons[group[0].Reason], andMore(group[0].Name, len(group))})
			continue
		}
		for _, o := range group {
			rows = append(rows, []string{reasons[o.Reason], o.Name, o.Version})
		}
	}
	s.add(heading, rows)
}
