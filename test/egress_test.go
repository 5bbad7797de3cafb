package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strings"
	"testing"
)

// unguardedClients lists the functions of roostd that make an HTTP client without egress.Guard, each with the reason
// why no user can choose its destination.
var unguardedClients = map[string]string{
	"appliance/client.Direct":                     "the site's controllers",
	"appliance/client.newHTTP1Transport":          "the site's controllers",
	"appliance/client.newHTTP2Transport":          "the site's controllers",
	"appliance/component/ceph.probeGateway":       "this host's S3 gateway",
	"appliance/component/kubernetes.connectAs":    "the site's API servers",
	"appliance/component/kubernetes.newAPIClient": "the site's API servers",
	"appliance/component/openstack.authenticate":  "the site's OpenStack",
	"appliance/component/openstack.proxy":         "this host's OpenStack",
	"appliance/component/openstack.transport":     "the site's OpenStack",
	"appliance/control.Copy":                      "a listener in this process",
	"appliance/fleet/link.NewClient":              "a stream inside the link to the hub",
	"appliance/fleet/link.outer":                  "the hub of the signed charter, which may run on this host",
	"appliance/linux/proxy.Responds":              "the backends of the site's own proxies",
	"appliance/manager/host/bmc.newTransport":     "it gets the dialer of an egress.Guard, and has no proxy",
	"appliance/manager/service/group.checkHTTP":   "a health check of the release, on this host",
	"appliance/setup.Dial":                        "the installer of a machine, whose key is pinned",
	"images/depot.openRemote":                     "a default; roostd passes the transport of its site or hub",
	"images/stall.Transport":                      "a default, whose use this test finds",
	"pxe/locate.identify":                         "the boot server that DHCP names",
}

// TestClientsAreGuarded requires that roostd reaches the URLs of users only through egress.Guard.
func TestClientsAreGuarded(t *testing.T) {
	imports := importGraph{}
	files := slices.DeleteFunc(slices.Clone(sources(t)), func(s source) bool { return s.test })
	for _, s := range files {
		for _, spec := range s.file.Imports {
			imports[s.pkg] = append(imports[s.pkg], strings.Trim(spec.Path.Value, `"`))
		}
	}
	unused := maps.Clone(unguardedClients)
	for _, s := range files {
		functions := findUnguarded(s.file)
		if len(functions) == 0 || imports.path("appliance/roostd", []string{s.pkg}, map[string]bool{}) == "" {
			continue
		}
		for _, function := range functions {
			name := s.pkg + "." + function
			delete(unused, name)
			if unguardedClients[name] == "" {
				t.Errorf("%s makes an unguarded HTTP client; pass its transport to egress.Guard.Restrict or, if no "+
					"user can choose its destination, add it to unguardedClients", name)
			}
		}
	}
	for name := range unused {
		t.Errorf("%s makes no unguarded HTTP client; remove it from unguardedClients", name)
	}
}

func TestFindUnguarded(t *testing.T) {
	for code, want := range map[string]bool{
		"http.Get(u)":                     true,
		"http.DefaultClient.Do(r)":        true,
		"_ = http.DefaultTransport":       true,
		"_ = &http.Transport{}":           true,
		"_ = &http.Client{Timeout: 1}":    true,
		"_ = http.Client{Transport: nil}": true,
		"_ = new(http.Client)":            true,
		"var c http.Client":               true,
		"_ = httputil.ReverseProxy{}":     true,
		"stall.Transport(nil, 1)":         true,
		"var c *http.Client":              false,
		"_ = http.Client{Transport: t}":   false,
		"g.Restrict(&http.Transport{})":   false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+code+"}", 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := findUnguarded(file); (len(got) > 0) != want {
			t.Errorf("%s: found %q", code, got)
		}
	}
}

// findUnguarded returns the functions of a file that make an HTTP client with an unrestricted transport. Any other
// declaration has the name "var".
func findUnguarded(file *ast.File) (functions []string) {
	for _, declaration := range file.Decls {
		name := "var"
		if function, ok := declaration.(*ast.FuncDecl); ok {
			name = function.Name.Name
		}
		ast.Inspect(declaration, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && strings.HasSuffix(qualifiedName(call.Fun), ".Restrict") {
				return false
			}
			if makesClient(n) {
				functions = append(functions, name)
			}
			return true
		})
	}
	return slices.Compact(functions)
}

// makesClient reports whether a node makes a transport, or uses the default one.
func makesClient(n ast.Node) bool {
	isClient := func(e ast.Expr) bool {
		return slices.Contains([]string{"http.Client", "http.Transport", "httputil.ReverseProxy"}, qualifiedName(e))
	}
	switch n := n.(type) {
	case *ast.SelectorExpr:
		return slices.Contains([]string{
			"http.DefaultClient", "http.DefaultTransport", "http.Get", "http.Head", "http.Post", "http.PostForm",
			"httputil.NewSingleHostReverseProxy",
		}, qualifiedName(n))
	case *ast.CompositeLit:
		return isClient(n.Type) && !slices.ContainsFunc(n.Elts, func(e ast.Expr) bool {
			field, ok := e.(*ast.KeyValueExpr)
			return ok && qualifiedName(field.Key) == "Transport" && qualifiedName(field.Value) != "nil"
		})
	case *ast.CallExpr:
		name := qualifiedName(n.Fun)
		return name == "new" && isClient(n.Args[0]) || name == "stall.Transport" && qualifiedName(n.Args[0]) == "nil"
	case *ast.ValueSpec:
		return isClient(n.Type)
	case *ast.Field:
		return isClient(n.Type)
	}
	return false
}

// qualifiedName returns the text of an identifier or selector. Other expressions, and such parts of a selector, are "".
func qualifiedName(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return qualifiedName(e.X) + "." + e.Sel.Name
	}
	return ""
}
