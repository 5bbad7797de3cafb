package main

import (
	"slices"
	"strings"

	"roost/test/scenario"
)

// allowedSkips are the tests that may be skipped, each with the reason that it must give. Any other skip fails the run.
var allowedSkips = []struct{ pkg, test, reason string }{
	// Sandboxes of CI withhold this capability from root. The scenario all-in-one-vm grows a volume in a VM.
	{"./appliance/component/volume", "TestExpand", "needs CAP_SYS_RESOURCE"},
}

// maySkip reports whether a test may be skipped while a scenario runs: it is on the list, or it belongs to other
// scenarios, each of which really runs it.
func (t Table) maySkip(running Scenario, pkg, test, output string) bool {
	top, _, _ := strings.Cut(test, "/")
	for _, s := range allowedSkips {
		if importPath(s.pkg) == pkg && s.test == top && strings.Contains(output, s.reason) {
			return true
		}
	}
	_, names, _ := strings.Cut(output, scenario.SkipPrefix)
	names, _, _ = strings.Cut(names, "\n")
	return !slices.ContainsFunc(strings.Split(names, ", "), func(name string) bool {
		parts, err := t.match(name)
		return err != nil || name == running.Name || name == running.row() ||
			!slices.ContainsFunc(parts, func(s Scenario) bool { return s.runs(pkg, top) })
	})
}
