package assemble

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"roost/builder/tree"
)

// runScripts runs a job that runs maintainer scripts, directly or through dpkg. The error names the package whose
// script failed, and includes its output and a remedy.
func (a *assembly) runScripts(ctx context.Context, t tree.Tree, j job) (tree.Tree, error) {
	current := ""
	j.report = func(line string) {
		a.Log.Debug("configure", "line", line)
		if name := packageInProgress(line); name != "" {
			current = name
		}
	}
	t, err := a.run(ctx, t, j)
	var failed *jobError
	if errors.As(err, &failed) {
		err = a.explainScript(current, failed)
	}
	return t, err
}

// packageInProgress returns the package that a line of output announces, or "".
func packageInProgress(line string) string {
	for _, begin := range []string{"Preparing ", "Setting up ", "Processing triggers for "} {
		if rest, ok := strings.CutPrefix(line, begin); ok {
			name, _, _ := strings.Cut(rest, " ")
			return name
		}
	}
	return ""
}

// explainScript builds an error from the output up to a script's failure. dpkg names the failed package, and may
// process other packages' triggers afterward. A failure before dpkg runs belongs to the package current.
func (a *assembly) explainScript(current string, failed *jobError) error {
	const blame = "dpkg: error processing package "
	own := failed.lines
	cause := failed.cause.Error()
	if i := slices.IndexFunc(own, func(line string) bool { return strings.HasPrefix(line, blame) }); i >= 0 {
		current, _, _ = strings.Cut(strings.TrimPrefix(own[i], blame), " ")
		if i+1 < len(own) {
			cause = strings.TrimPrefix(strings.TrimSpace(own[i+1]), "installed "+current+" package ")
		}
		own = own[:i]
	}
	if current == "" {
		return failed
	}
	for i, line := range slices.Backward(own) {
		if packageInProgress(line) == current {
			own = own[i+1:]
			break
		}
	}
	output := "no output"
	if len(own) > 0 {
		output = "last output:\n  " + strings.Join(own, "\n  ")
	}
	name := strings.TrimSuffix(current, ":"+a.Lock.Architecture)
	return fmt.Errorf("cannot configure package %s: %s; %s\n%s", name, cause, output, a.scriptRemedy(name, own))
}

// notFound matches a shell's message for a missing program.
var notFound = regexp.MustCompile(`(?:^|: )([A-Za-z0-9_./+-]+): (?:command )?not found$`)

// scriptRemedy suggests a remedy for a failed script.
func (a *assembly) scriptRemedy(name string, output []string) string {
	for _, line := range output {
		m := notFound.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		fix := fmt.Sprintf("The image has no program %s: add the package that has it to the recipe", m[1])
		if a.Recipe.Base.Minimum != "required" {
			fix += `, or write "base: {minimum: required}", which installs the programs that Debian's scripts expect`
		}
		return fix + "; then lock and build again."
	}
	return fmt.Sprintf(
		"Scripts run without network, services and devices. If %s cannot be installed like that, pin another version or exclude it.",
		name,
	)
}
