package definition

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// Permitted is a list of the differences that a restore may cause.
type Permitted struct{ rules []rule }

// rule is an entry of the list.
type rule struct {
	Paths  []string `yaml:"paths"`
	When   []string `yaml:"when"`
	Reason string   `yaml:"reason"`

	pattern *regexp.Regexp
}

// ParsePermitted reads a list in YAML. Each entry has paths and a reason. A path also covers the fields below it, and
// * in it matches any text without a slash. An entry with when applies only to the cases that it names.
func ParsePermitted(list []byte) (*Permitted, error) {
	var rules []rule
	decoder := yaml.NewDecoder(bytes.NewReader(list))
	decoder.KnownFields(true)
	if err := decoder.Decode(&rules); err != nil {
		return nil, fmt.Errorf("cannot read the permitted differences: %w", err)
	}
	for i, r := range rules {
		if len(r.Paths) == 0 || strings.TrimSpace(r.Reason) == "" {
			return nil, fmt.Errorf("cannot read the permitted differences: entry %d needs paths and a reason", i+1)
		}
		var patterns []string
		for _, path := range r.Paths {
			patterns = append(patterns, strings.ReplaceAll(regexp.QuoteMeta(path), `\*`, `[^/]*`))
		}
		rules[i].pattern = regexp.MustCompile(`^(` + strings.Join(patterns, "|") + `)(/|$)`)
	}
	return &Permitted{rules}, nil
}

// Compare returns an error with each difference that is not permitted. cases describe the restore, such as "beside".
func (p *Permitted) Compare(original, restored Fields, cases ...string) error {
	if len(original) == 0 {
		return errors.New("the definition of the original is empty")
	}
	all := maps.Clone(original)
	maps.Copy(all, restored)
	var lines []string
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if original[path] != restored[path] && !p.permits(path, cases) {
			lines = append(lines, fmt.Sprintf("%s: was %s, is %s",
				path, cmp.Or(original[path], "absent"), cmp.Or(restored[path], "absent")))
		}
	}
	if len(lines) > 0 {
		return fmt.Errorf("the restored definition differs from the original:\n\t%s", strings.Join(lines, "\n\t"))
	}
	return nil
}

func (p *Permitted) permits(path string, cases []string) bool {
	isCase := func(name string) bool { return slices.Contains(cases, name) }
	return slices.ContainsFunc(p.rules, func(r rule) bool {
		return r.pattern.MatchString(path) && (len(r.When) == 0 || slices.ContainsFunc(r.When, isCase))
	})
}
