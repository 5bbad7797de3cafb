package test

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// unguardedClients lists the functions of roostd and backupd that make an HTTP client or a dialer without egress.Guard,
// each with the reason why no user can choose its destination.
var unguardedClients = map[string]string{
	"appliance/backup/bucket.Connect":                    "the site's S3 gateway",
	"appliance/backup/repository.lastsUntil":             "the backup target, with the worker's guarded default transport",
	"appliance/backup/worker/serve.serveDirectory":       "a Unix socket",
	"appliance/backup/worker/serve.withSocket":           "a Unix socket",
	"appliance/client.Dial":                              "the Unix socket of a lab, which only roost uses",
	"appliance/client.Direct":                            "the site's controllers",
	"appliance/client.New":                               "the site's controllers",
	"appliance/client.Tunnels":                           "the site's controllers",
	"appliance/client.newHTTP1Transport":                 "the site's controllers",
	"appliance/client.newHTTP2Transport":                 "the site's controllers",
	"appliance/component/ceph.dial":                      "the site's Ceph daemons",
	"appliance/component/ceph.probeGateway":              "this host's S3 gateway",
	"appliance/component/kubernetes.checkDNS":            "the cluster's name server",
	"appliance/component/kubernetes.connectAsSubject":    "the site's API servers",
	"appliance/component/kubernetes/kube.NewTransport":   "the site's API servers",
	"appliance/component/kubernetes.reachTestPod":        "a pod that the site has started",
	"appliance/component/openstack/deployment.Backlogs":  "the site's message queue",
	"appliance/component/openstack/tlsproxy.dial":        "the site's OpenStack",
	"appliance/component/openstack/tlsproxy.forward":     "the site's OpenStack",
	"appliance/component/openstack/tlsproxy.proxy":       "this host's OpenStack",
	"appliance/component/openstack.siteTransport":        "the site's OpenStack",
	"appliance/component/openstack/session.NewTransport": "the site's OpenStack",
	"appliance/control.Copy":                             "a listener in this process",
	"appliance/control.connectTarget":                    "this host's own ports",
	"appliance/fleet/link.NewClient":                     "a stream inside the link to the hub",
	"appliance/fleet/link.outer":                         "the hub of the signed charter, which may run on this host",
	"appliance/manager/fault/shell.Serve":                "a Unix socket",
	"appliance/linux/proxy.Listens":                      "the backends of the site's own proxies",
	"appliance/linux/proxy.Responds":                     "the backends of the site's own proxies",
	"appliance/linux/proxy.open":                         "the backends of the site's own proxies",
	"appliance/linux/proxy.var":                          "the backends of the site's own proxies",
	"appliance/manager/host/ups.connectLocal":            "this host's upsd",
	"appliance/manager/config.connect":                   "the site's hosts",
	"appliance/manager/config.ping":                      "the site's hosts and gateways",
	"appliance/manager/fault/probe.queryNameServer":      "a fixed query to a name server, which may be link-local",
	"appliance/manager/host/bmc.newTransport":            "it gets the dialer of an egress.Guard, and has no proxy",
	"appliance/manager/service/fence.isReachable":        "the site's hosts",
	"appliance/manager/service/group.check":              "a health check of the release, on this host",
	"appliance/manager/service/group.checkHTTP":          "a health check of the release, on this host",
	"appliance/manager/service/verify.measureMTU":        "the site's hosts",
	"appliance/manager/service/verify.measureThroughput": "the site's hosts",
	"appliance/roostd/daemon.Opened":                     "this host's port of the store",
	"appliance/setup.Dial":                               "the installer of a machine, whose key is pinned",
	"appliance/setup.DialSealed":                         "only roost calls it, on a user's computer",
	"appliance/store.mayBeRunning":                       "the members of the store",
	"images/depot.openRemote":                            "a default; roostd passes the transport of its site or hub",
	"images/stall.Transport":                             "a default, whose use this test finds",
	"pxe/locate.identify":                                "the boot server that DHCP names",
	"pxe/tftp.reaches":                                   "the client of the boot server",
	"pxe/tftp.send":                                      "the client of the boot server",
}

// TestClientsAreGuarded requires that roostd and backupd reach the destinations of users only through egress.Guard.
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
		links := func(program string) bool { return imports.path(program, []string{s.pkg}, map[string]bool{}) != "" }
		if len(functions) == 0 || s.pkg == "appliance/linux/egress" ||
			!links("appliance/roostd") && !links("appliance/backupd") {
			continue
		}
		for _, function := range functions {
			name := s.pkg + "." + function
			delete(unused, name)
			if unguardedClients[name] == "" {
				t.Errorf("%s makes an unguarded HTTP client or dialer; use egress.Guard or, if no user can choose "+
					"its destination, add it to unguardedClients", name)
			}
		}
	}
	for name := range unused {
		t.Errorf("%s makes no unguarded client; remove it from unguardedClients", name)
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
		`net.Dial("tcp", a)`:              true,
		"net.DialUDP(n, nil, a)":          true,
		"new(net.Dialer).Dial(n, a)":      true,
		"var d net.Dialer":                true,
		"_ = &tls.Dialer{Config: c}":      true,
		"smtp.Dial(a)":                    true,
		`net.Dial("unix", a)`:             false,
		"_ = &tls.Dialer{NetDialer: d}":   false,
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

var guardMethod = regexp.MustCompile(`\.(Restrict|Confine)$`)

// findUnguarded returns the functions of a file that make a dialer, or an HTTP client with an unrestricted transport.
// Any other declaration has the name "var".
func findUnguarded(file *ast.File) (functions []string) {
	for _, declaration := range file.Decls {
		name := "var"
		if function, ok := declaration.(*ast.FuncDecl); ok {
			name = function.Name.Name
		}
		ast.Inspect(declaration, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok && guardMethod.MatchString(qualifiedName(call.Fun)) {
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

// makesClient reports whether a node makes a transport or a dialer, or uses the default one.
func makesClient(n ast.Node) bool {
	isClient := func(e ast.Expr) bool {
		return slices.Contains([]string{
			"http.Client", "http.Transport", "httputil.ReverseProxy", "net.Dialer", "tls.Dialer",
		}, qualifiedName(e))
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
			return ok && slices.Contains([]string{"Transport", "NetDialer"}, qualifiedName(field.Key)) &&
				qualifiedName(field.Value) != "nil"
		})
	case *ast.CallExpr:
		name := qualifiedName(n.Fun)
		return name == "new" && isClient(n.Args[0]) || name == "stall.Transport" && qualifiedName(n.Args[0]) == "nil" ||
			dialsNetwork(name, n.Args)
	case *ast.ValueSpec:
		return isClient(n.Type)
	case *ast.Field:
		return isClient(n.Type)
	}
	return false
}

var dialFunction = regexp.MustCompile(`^((net|tls|smtp|ssh|grpc|syslog)\.Dial.*|smtp\.SendMail|grpc\.NewClient)$`)

// dialsNetwork reports whether a call connects to anything but a Unix socket.
func dialsNetwork(name string, arguments []ast.Expr) bool {
	return dialFunction.MatchString(name) && !strings.HasPrefix(types.ExprString(arguments[0]), `"unix`)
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
