package test

import (
	"strings"
	"testing"
)

// TestDaemonLinksNoHub checks that no image contains the hub's database drivers or OIDC.
func TestDaemonLinksNoHub(t *testing.T) {
	imports := map[string][]string{}
	for _, s := range sources(t) {
		for _, spec := range s.file.Imports {
			if !s.test {
				imports[s.pkg] = append(imports[s.pkg], strings.Trim(spec.Path.Value, `"`))
			}
		}
	}
	var links func(pkg, library string, seen map[string]bool) bool
	links = func(pkg, library string, seen map[string]bool) bool {
		seen[pkg] = true
		for _, name := range imports[pkg] {
			own, ours := strings.CutPrefix(name, module+"/")
			if strings.HasPrefix(name, library) || ours && !seen[own] && links(own, library, seen) {
				return true
			}
		}
		return false
	}
	for _, library := range []string{"modernc.org/sqlite", "github.com/jackc/pgx", "github.com/coreos/go-oidc"} {
		if links("appliance/roostd", library, map[string]bool{}) || !links("main", library, map[string]bool{}) {
			t.Errorf("roost, and not roostd, must link %s", library)
		}
	}
}
