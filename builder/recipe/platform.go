package recipe

import (
	"fmt"
	"slices"
	"strings"
)

// platformPart is an included file that selects the suites or the architecture.
type platformPart struct {
	name  string
	at    Position // its include entry
	chain []string // the files that include it
}

// checkPlatform reports if p, the content of file, undoes the choice of a file that was merged before it.
func (w *walk) checkPlatform(d *decoder, p *part, file platformPart) {
	const reorder = "move it to the end of the include list"
	if first := w.architecture; first != nil && p.Architecture != "" && p.Architecture != w.recipe.Architecture {
		fix := reorder
		if slices.Contains(first.chain, file.name) {
			fix = "delete the key architecture from " + file.name
		}
		d.reportAt(first.at, fmt.Sprintf("%s selects %s, but %s is read after it and selects %s", first.name,
			w.recipe.Architecture, file.name, p.Architecture), fix)
		w.architecture = nil
	}
	if p.Architecture == "arm64" && strings.HasPrefix(file.name, Shipped) { // other files may be overridden
		w.architecture = &file
	}
	if p.replaceSuites {
		w.suites = &file
		return
	}
	first := w.suites
	have := w.recipe.Base.Suites
	if first == nil || len(have) == 0 || slices.Contains(first.chain, file.name) { // an including file may mix suites
		return
	}
	for _, s := range p.Base.Suites {
		if slices.ContainsFunc(have, func(h Suite) bool { return h.codename() == s.codename() }) {
			continue
		}
		fix := reorder
		if slices.ContainsFunc(p.Pins, func(pin Pin) bool { return pin.Suite == s.Name }) {
			fix = "they cannot be combined, so include only one of them"
		}
		d.reportAt(first.at, fmt.Sprintf("%s selects %s, but %s is read after it and adds %s", first.name,
			have[0].Name, file.name, s.Name), fix)
		return
	}
}

// codename returns the name of the suite without a suffix such as -security.
func (s Suite) codename() string {
	name, _, _ := strings.Cut(s.Name, "-")
	return name
}
