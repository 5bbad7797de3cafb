package api

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

// Selector selects sites. All of its terms must match; the empty selector matches every site.
type Selector []selectorTerm

type selectorTerm struct {
	key      string
	patterns []string // empty: the label must exist
	negated  bool
}

const maxSelector = 1000 // bytes

var labelWord = regexp.MustCompile(`^[a-zA-Z0-9]([a-zA-Z0-9._-]*[a-zA-Z0-9])?$`)

// ParseSelector parses terms that are separated by commas: KEY=VALUE, KEY!=VALUE, KEY and !KEY. A key is name, group,
// state, version or a label. A value may have alternatives separated by |, and the wildcards * and ?.
func ParseSelector(text string) (out Selector, err error) {
	if len(text) > maxSelector {
		return nil, Invalid.Errorf("cannot use selector: it is longer than %d bytes", maxSelector)
	}
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	for part := range strings.SplitSeq(text, ",") {
		var term selectorTerm
		key, value, compares := strings.Cut(strings.TrimSpace(part), "=")
		if compares {
			term.key, term.negated = strings.CutSuffix(key, "!")
			term.patterns = strings.Split(value, "|")
		} else {
			term.key, term.negated = strings.CutPrefix(key, "!")
		}
		invalid := func(p string) bool { return p == "" || strings.ContainsAny(p, `=[]\ `) }
		if !labelWord.MatchString(term.key) || slices.ContainsFunc(term.patterns, invalid) {
			return nil, Invalid.Errorf("cannot use %q in a selector: want KEY=VALUE, KEY!=VALUE, KEY or !KEY, "+
				"separated by commas, such as group=shops,region=north", part)
		}
		states := []string{
			SitePlanned, SiteCalling, SiteConnected, SiteNoQuorum, SiteSilent, SiteOffline, SiteUnconfirmed,
		}
		if unknown := term.unmatched(states); term.key == "state" && unknown != "" {
			return nil, Invalid.Errorf("cannot select the state %q: want %s", unknown, strings.Join(states, ", "))
		}
		out = append(out, term)
	}
	return out, nil
}

// Matches reports whether a site matches. values returns the values that the site has for a key.
func (s Selector) Matches(values func(key string) []string) bool {
	for _, term := range s {
		matches := slices.ContainsFunc(values(term.key), func(value string) bool {
			return term.patterns == nil || slices.ContainsFunc(term.patterns, func(pattern string) bool {
				ok, _ := path.Match(pattern, value) // ParseSelector admits only valid patterns
				return ok
			})
		})
		if matches == term.negated {
			return false
		}
	}
	return true
}

// Without returns the selector without its terms for a key.
func (s Selector) Without(key string) Selector {
	return slices.DeleteFunc(slices.Clone(s), func(term selectorTerm) bool { return term.key == key })
}

// unmatched returns a pattern of the term that matches none of the values, or "".
func (t selectorTerm) unmatched(values []string) string {
	for _, pattern := range t.patterns {
		if !slices.ContainsFunc(values, func(value string) bool { ok, _ := path.Match(pattern, value); return ok }) {
			return pattern
		}
	}
	return ""
}

// CheckSpelling refuses a selector that compares with a name, a group or a label that no site has, because a typo
// after != would select the sites that were to be spared. values returns the values of all sites for a key.
func (s Selector) CheckSpelling(values func(key string) []string) error {
	for _, term := range s {
		switch all := values(term.key); {
		case term.key == "name" || term.key == "group":
			if unknown := term.unmatched(all); unknown != "" {
				return Invalid.Errorf("cannot use selector: none of your sites has the %s %q", term.key, unknown)
			}
		case term.key != "version" && term.patterns != nil && len(all) == 0:
			return Invalid.Errorf("cannot use selector: none of your sites has the label %s", term.key)
		}
	}
	return nil
}

// Groups returns the groups that the selector is limited to, or nil if it can match any group.
func (s Selector) Groups() []string {
	for _, term := range s {
		if term.key == "group" && !term.negated && !strings.ContainsAny(strings.Join(term.patterns, ""), "*?") {
			return term.patterns
		}
	}
	return nil
}

// CheckLabel validates a label of a site.
func CheckLabel(key, value string) error {
	if slices.Contains([]string{"name", "group", "state", "version"}, key) {
		return Invalid.Errorf("cannot use label %s: selectors use this name for a property of the site", key)
	}
	if len(key) > 63 || len(value) > 63 || !labelWord.MatchString(key) || !labelWord.MatchString(value) {
		return Invalid.Errorf("cannot use label %.70q=%.70q: want up to 63 letters, digits and inner . _ - on each side",
			key, value)
	}
	return nil
}

// NameSelector returns the selector for the sites whose name contains a word. It returns "" if the text is not a single
// word, which a selector takes for a label.
func NameSelector(text string) string {
	word := strings.ToLower(strings.TrimSpace(text))
	if !labelWord.MatchString(word) {
		return ""
	}
	return "name=*" + word + "*"
}
