package recipe

import (
	"path"
	"strings"
)

// Rule keeps or drops the paths that match its pattern. In a list of rules, the last match wins.
type Rule struct {
	Keep    bool   `json:"keep"`
	Pattern string `json:"pattern"`
}

// Decide applies rules to a path in the image ("/usr/share/doc/bash/README") and reports whether it is kept. If no
// rule matches, it returns otherwise.
func Decide(rules []Rule, file string, otherwise bool) bool {
	for i := len(rules) - 1; i >= 0; i-- {
		if Match(rules[i].Pattern, file) {
			return rules[i].Keep
		}
	}
	return otherwise
}

// DecideModule applies rules to a kernel module by its path under /usr/lib/modules/RELEASE, for example
// "kernel/drivers/net/virtio_net.ko.xz". A suffix after .ko is ignored. A pattern without a slash matches the module
// name, in which - and _ are equivalent.
func DecideModule(rules []Rule, file string, otherwise bool) bool {
	name := moduleName(file)
	if i := strings.LastIndex(file, ".ko."); i >= 0 {
		file = file[:i+len(".ko")]
	}
	for i := len(rules) - 1; i >= 0; i-- {
		pattern := rules[i].Pattern
		if !strings.Contains(pattern, "/") {
			if Match(strings.ReplaceAll(pattern, "-", "_"), name) {
				return rules[i].Keep
			}
			continue
		}
		if Match(pattern, file) {
			return rules[i].Keep
		}
	}
	return otherwise
}

// moduleName returns the kernel's name for the module in file.
func moduleName(file string) string {
	name, _, _ := strings.Cut(path.Base(file), ".ko")
	return strings.ReplaceAll(name, "-", "_")
}

// Match reports whether pattern matches file or one of its parent directories. * matches any run of characters except
// /, ? matches one of them, and ** (an entire element) matches zero or more elements.
func Match(pattern, file string) bool {
	plain := strings.IndexAny(pattern, "*?")
	if plain < 0 {
		plain = len(pattern)
	}
	if !strings.HasPrefix(file, pattern[:plain]) { // fast path for most files and patterns
		return false
	}
	return matchElements(strings.Split(pattern, "/"), strings.Split(file, "/"))
}

// matchElements backtracks only to the last **, so it takes at most len(pattern)·len(file) steps.
func matchElements(pattern, file []string) bool {
	p := 0
	f := 0
	star := -1
	resume := 0
	for {
		switch {
		case p == len(pattern): // the rest of file is under a matching directory
			return true
		case pattern[p] == "**":
			if p == len(pattern)-1 {
				return f < len(file) || len(pattern) == 1
			}
			star = p
			resume = f
			p++
			continue
		case f < len(file) && matchElement(pattern[p], file[f]):
			p++
			f++
			continue
		}
		if star < 0 || resume >= len(file) {
			return false
		}
		resume++
		p = star + 1
		f = resume
	}
}

// matchElement matches one path element with * and ?.
func matchElement(pattern, name string) bool {
	p := 0
	n := 0
	star := -1
	resume := 0
	for n < len(name) {
		switch {
		case p < len(pattern) && pattern[p] == '*':
			star = p
			resume = n
			p++
		case p < len(pattern) && (pattern[p] == '?' || pattern[p] == name[n]):
			p++
			n++
		case star >= 0:
			resume++
			p = star + 1
			n = resume
		default:
			return false
		}
	}
	return strings.Trim(pattern[p:], "*") == ""
}
