package test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
)

// layers orders the directories, from the bottom. A package may import its own directory's tree and lower layers. The
// directories of one layer may not import each other. Test files and fakes are exempt.
var layers = [][]string{
	{"images"},
	{"pxe", "updater", "recipes", "appliance/spec", "appliance/cli", "appliance/tunnel"},
	{"appliance/api", "appliance/initrd"},
	{"appliance/store", "appliance/linux", "appliance/client", "appliance/console", "appliance/rest"},
	{"appliance/operation"},
	{"appliance/trust", "appliance/component"},
	{
		"appliance/manager/config", "appliance/manager/fault", "appliance/manager/host", "appliance/manager/service",
		"appliance/manager/software", "appliance/backup", "appliance/fleet", "appliance/volumed",
		"appliance/manager/forwarding",
	},
	{"appliance/server", "appliance/backupd", "appliance/setup"},
	{"appliance/control", "appliance/hub"},
	{"appliance/command"},
	{"appliance/roostd", "builder"},
	{"appliance/lab"},
	{"main"},
	{"test"},
}

// forbidden lists the dependencies, direct or not, that the layers would allow. A pattern that ends in /... also
// matches the packages below it.
var forbidden = []struct {
	from   string
	to     []string
	reason string
}{
	{
		"appliance/roostd",
		[]string{"appliance/command", "appliance/control/seed"},
		"images do not contain the operator's commands",
	},
	{
		"appliance/roostd",
		[]string{"appliance/hub/...", "modernc.org/...", "github.com/jackc/...", "github.com/coreos/go-oidc/..."},
		"images do not contain the hub",
	},
	{
		"appliance/roostd",
		[]string{"github.com/kopia/..."},
		"kopia is large, and only the images that back up data need it",
	},
	{
		"appliance/hub/...",
		[]string{"appliance/server"},
		"a site's server imports all managers; package rest has what the two APIs share",
	},
	{
		"appliance/backup/repository",
		[]string{"appliance/api", "appliance/store"},
		"backups of data must be readable without a site",
	},
	{
		"appliance/command",
		[]string{"appliance/backup/repository"},
		"the tests of entire sites link the commands, and measure their own memory",
	},
	{
		"appliance/initrd",
		[]string{"appliance/spec", "images/depot", "pxe", "updater"},
		"the initrd is part of the UKI, which firmware loads over TFTP",
	},
	{
		"appliance/client",
		[]string{"images/depot", "pxe/...", "updater/...", "go.etcd.io/..."},
		"other people's programs import the client, with api and spec",
	},
	{
		"appliance/manager/service/guard",
		[]string{"appliance/store", "appliance/client"},
		"a lease must not depend on the control plane",
	},
	{
		"appliance/component/openstack/controlplane",
		[]string{"appliance/component/openstack/hypervisor"},
		"what both parts of OpenStack need belongs in package deployment",
	},
	{
		"appliance/component/openstack/hypervisor",
		[]string{"appliance/component/openstack/controlplane"},
		"what both parts of OpenStack need belongs in package deployment",
	},
	{
		"builder/...",
		[]string{"appliance/spec", "pxe/...", "updater/..."},
		"the builder and a site share only the format of a release",
	},
	{
		"test/runner",
		[]string{"appliance/...", "builder/...", "images/...", "pxe/...", "recipes", "updater/..."},
		"the runner must start even when the product does not compile",
	},
}

// TestImports checks the tree against layers and forbidden, and that each of their entries still exists.
func TestImports(t *testing.T) {
	g := importGraph{}
	var all []string
	for _, s := range sources(t) {
		if s.test {
			continue
		}
		all = append(all, s.pkg)
		for _, spec := range s.file.Imports {
			name := strings.Trim(spec.Path.Value, `"`)
			g[s.pkg] = append(g[s.pkg], name)
			all = append(all, strings.TrimPrefix(name, module))
		}
	}
	for _, violation := range g.violations() {
		t.Error(violation)
	}
	var patterns []string
	for _, dir := range slices.Concat(layers...) {
		patterns = append(patterns, dir+"/...")
	}
	for _, rule := range forbidden {
		patterns = append(append(patterns, rule.from), rule.to...)
	}
	for _, pattern := range patterns {
		if !slices.ContainsFunc(all, func(pkg string) bool { return matches(pattern, pkg) }) {
			t.Errorf("%s matches no package; correct the rule", pattern)
		}
	}
}

func TestImportViolations(t *testing.T) {
	for chain, want := range map[string]string{
		"updater/slot images/disk":                                  "",
		"appliance/manager/host/bmc appliance/manager/host":         "",
		"images/depot/depottest builder":                            "",
		"appliance/roostd appliance/command/onhost":                 "",
		"images/disk updater/slot":                                  "lower layer",
		"appliance/manager/host/bmc appliance/manager/fault":        "lower layer",
		"appliance/manager/new images":                              "no layer",
		"pxe appliance/new":                                         "no layer",
		"updater updater/boot/boottest":                             "only for tests",
		"appliance/roostd appliance/control appliance/control/seed": "operator's commands",
		"builder/pack appliance/api appliance/spec":                 "builder/pack → appliance/api → appliance/spec",
	} {
		g := importGraph{}
		packages := strings.Fields(chain)
		for i, pkg := range packages[1:] {
			g[packages[i]] = []string{module + pkg}
		}
		if got := strings.Join(g.violations(), "\n"); (got == "") != (want == "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", chain, got, want)
		}
	}
}

// module begins the import paths of our packages.
const module = "roost/"

// importGraph maps the directory of each of our packages to the paths that it imports.
type importGraph map[string][]string

func (g importGraph) violations() (found []string) {
	for _, pkg := range slices.Sorted(maps.Keys(g)) {
		if isFake(pkg) {
			continue
		}
		for _, name := range slices.Compact(slices.Sorted(slices.Values(g[pkg]))) {
			if target, ours := strings.CutPrefix(name, module); ours {
				if reason := checkLayers(pkg, target); reason != "" {
					found = append(found, fmt.Sprintf("%s may not import %s: %s", pkg, target, reason))
				}
			}
		}
		for _, rule := range forbidden {
			if !matches(rule.from, pkg) {
				continue
			}
			if chain := g.path(pkg, rule.to, map[string]bool{}); chain != "" {
				found = append(found, fmt.Sprintf("%s is forbidden: %s", chain, rule.reason))
			}
		}
	}
	return found
}

// checkLayers returns the reason why a package may not import another, if there is one.
func checkLayers(pkg, target string) string {
	from, fromDir := layerOf(pkg)
	to, toDir := layerOf(target)
	switch {
	case from < 0 || to < 0:
		return "one of them is in no layer; move it, or add its directory to layers"
	case isFake(target) && fromDir != "test":
		return "it is only for tests"
	case to >= from && toDir != fromDir:
		return "it is not in a lower layer"
	}
	return ""
}

func layerOf(pkg string) (index int, dir string) {
	for i, layer := range layers {
		for _, dir := range layer {
			if matches(dir+"/...", pkg) {
				return i, dir
			}
		}
	}
	return -1, ""
}

// path returns a chain of imports from pkg to a package that matches one of the patterns, if there is one.
func (g importGraph) path(pkg string, patterns []string, seen map[string]bool) string {
	if slices.ContainsFunc(patterns, func(pattern string) bool { return matches(pattern, pkg) }) {
		return pkg
	}
	seen[pkg] = true
	for _, name := range g[pkg] {
		name = strings.TrimPrefix(name, module)
		if !seen[name] {
			if rest := g.path(name, patterns, seen); rest != "" {
				return pkg + " → " + rest
			}
		}
	}
	return ""
}

func isFake(pkg string) bool { return strings.HasSuffix(pkg, "test") }

func matches(pattern, pkg string) bool {
	prefix, tree := strings.CutSuffix(pattern, "...")
	return pattern == pkg || tree && strings.HasPrefix(pkg+"/", prefix)
}
