package recipe

import (
	"fmt"
	"slices"
	"strings"

	"roost/images/spelling"
)

// Position is a location in a recipe file. Line and Column count from 1.
type Position struct {
	File   string
	Line   int
	Column int
}

func (p Position) String() string { return fmt.Sprintf("%s:%d:%d", p.File, p.Line, p.Column) }

// Error is one error in a recipe.
type Error struct {
	At      Position
	Problem string // description of the error
	Fix     string // suggested correction
}

func (f Error) Error() string {
	if f.Fix == "" {
		return fmt.Sprintf("%s: %s", f.At, f.Problem)
	}
	return fmt.Sprintf("%s: %s: %s", f.At, f.Problem, f.Fix)
}

// ErrorList holds the errors of a recipe in reading order, at most maxErrors.
type ErrorList []Error

// maxErrors limits a report. More errors than this usually have a single cause.
const maxErrors = 20

func (fs ErrorList) Error() string {
	lines := make([]string, len(fs))
	for i, f := range fs {
		lines[i] = f.Error()
	}
	return strings.Join(lines, "\n")
}

// didYouMean returns the fix for an unknown word.
func didYouMean(word string, known []string) string {
	if s := spelling.Nearest(word, known); s != "" {
		return fmt.Sprintf("did you mean %q?", s)
	}
	if s := synonym(word); slices.Contains(known, s) {
		return fmt.Sprintf("did you mean %q?", s)
	}
	sorted := slices.Sorted(slices.Values(known))
	return "use one of: " + strings.Join(sorted, ", ")
}

// synonym returns the recipe's term for a word that other tools use.
func synonym(word string) string {
	switch strings.ToLower(word) {
	case "rt", "preempt-rt", "lowlatency":
		return "realtime"
	case "generic", "default":
		return "standard"
	case "x86_64", "x86-64", "x64":
		return "amd64"
	case "aarch64":
		return "arm64"
	case "hostname":
		return "name"
	case "uri", "uris":
		return "url"
	case "key", "keyring":
		return "signedBy"
	case "pin", "pin-priority":
		return "priority"
	case "file", "path":
		return "deb"
	case "arch":
		return "architecture"
	case "distro":
		return "distribution"
	case "services":
		return "units"
	}
	return ""
}
