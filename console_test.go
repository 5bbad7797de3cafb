package main

import (
	"encoding/json"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/console"
)

// shownOnPage lists the verbs that a page covers besides the one in its footer.
var shownOnPage = map[string]string{
	"backup status": "/data-backups",
	"alarm disable": "/configuration/edit", "alarm enable": "/configuration/edit", "alarm explain": "/alarms/{alarm}",
	"alarm log": "/events", "audit": "/events", "release list": "/updates", "update list": "/updates",
	"host health": "/hosts/{host}", "host links": "/hosts/{host}", "host cpus": "/hosts/{host}/hardware",
	"host memory": "/hosts/{host}/hardware", "host disks": "/hosts/{host}/hardware",
	"host interfaces": "/hosts/{host}/hardware", "host sensors": "/hosts/{host}/hardware",
	"service list": "/services", "session list": "/access", "site config history": "/configuration",
	"ceph restart-osd": "/services/ceph/repair", "ceph reset-monitor": "/services/ceph/repair",
	"ceph prune": "/services/ceph/repair", "vm top": "/workloads/vms/{vm}",

	"release key list": "/updates",

	"operation show": "/events/operations", "operation wait": "/events/operations",

	"site config set": "/configuration/edit", "site config unset": "/configuration/edit",
	"host config set": "/hosts/{host}/configuration/edit", "host config unset": "/hosts/{host}/configuration/edit",
	"host config history": "/hosts/{host}/configuration",
}

// Reasons why the console omits a verb or a route.
const (
	local       = "it works on the operator's computer, and changes no site"
	files       = "it reads or writes files on the operator's computer"
	credentials = "it issues credentials, which would outlast the browser's session"
	rootKey     = "it needs the site's root key, which must not enter a browser"
	ownTLS      = "it manages the console's own certificate and private key; a mistake locks the browser out"
	scripts     = "it is for scripts and monitoring systems"
	repeated    = "the client must repeat the request until the host is drained"
	unsigned    = "it parses entire SBOMs and data from the internet, which is left to the operator's computer"
	atHub       = "it works on a hub, which has its own pages"
	signs       = "it needs a document that the person's own key has signed"
	rootShell   = "a browser's session must neither become root, nor read what root has seen"
	preview     = "the console calls it to show a plan"
)

// verbsNotInConsole lists the verbs, or nouns with all their verbs, that only the command line has.
var verbsNotInConsole = map[string]string{
	"build": local, "cache": local, "image": local, "keys": local, "lab": local, "lock": local, "pxe": local,
	"recipe": local, "schema": local, "version": local, "receiver mib": local, "operator key": local,
	"site init": local, "site list": local, "site show": local, "site forget": local, "release copy": local,
	"release delta": local, "site medium": local, "site install": rootKey, "site add": signs,
	"completion": local, "help": local, "site passphrase": local,

	"release push": files, "support": files, "operator export": files, "site metrics": files,

	"registry import": files, "registry proxy": local, "vm import": files, "backup export": files,

	"app pack": local, "app push": files,

	"release diff": unsigned, "release vulnerabilities": unsigned,

	"console": credentials, "operator renew": credentials, "ceph access": credentials,
	"kubernetes kubeconfig": credentials, "openstack credentials": credentials, "host recovery-key": credentials,

	"hub": atHub, "fleet": atHub, "campaign": atHub, "site forward": local, "site join": signs, "site order": signs,
	"site report": files,
	"site leave":  "it would cut off a browser that is connected through the hub",

	"release key trust": rootKey, "site recover-quorum": rootKey,

	"site authority": rootKey, "site certificate": ownTLS, "alarm raise": scripts, "host reinstall": repeated,
	"site restore": files, "openstack restore": files, "site replace": rootKey, "host shell": rootShell,
	"alarm kinds": "it is a reference; the page of an alarm describes its kind",
}

// routesNotInConsole lists the operators' routes other than GET that no button calls.
var routesNotInConsole = map[string]string{
	"POST /v1/backups/forget-damaged": "it follows an inspection of the target, outside the console",

	"POST /v1/alarms": scripts, "POST /v1/events": scripts, "POST /v1/hosts/{}/reinstall": repeated,
	"POST /v1/components/{}/access": credentials, "POST /v1/operator/certificate": credentials,
	"POST /v1/operator/ticket": credentials, "PUT /v1/site/authorities/{}": rootKey,
	"PUT /v1/site/certificate": ownTLS, "DELETE /v1/site/certificate": ownTLS,
	"PUT /v1/vm-images/{}/file": files, "POST /v1/hosts/{}/recovery-keys": credentials,

	"POST /v1/vms/{}/tunnel": local, "POST /v1/kubernetes/services/{}/{}/tunnel": local,
	"POST /v1/hosts/{}/bmc/tunnel": local, "POST /v1/openstack/tunnel": local,

	"POST /v1/release-keys": rootKey, "POST /v1/site/quorum/recover": rootKey,

	"POST /v1/vm-imports": files, "PUT /v1/vm-imports/{}/disks/{}": files, "POST /v1/vm-imports/{}/commit": files,

	"POST /v1/site/restore": files, "POST /v1/site/restore/plan": files,
	"POST /v1/openstack/restore": files, "POST /v1/openstack/restore/plan": files,

	"PUT /v1/site/membership": signs, "POST /v1/site/membership/order": signs, "POST /v1/site/membership/move": signs,
	"DELETE /v1/site/membership": "it would cut off a browser that is connected through the hub",

	"POST /v1/site/config/plan": preview, "POST /v1/site/config/revisions/{}/plan": preview,
	"POST /v1/hosts/{}/config/plan": preview, "POST /v1/hosts/{}/config/follow/plan": preview,
	"POST /v1/hosts/{}/config/revisions/{}/plan": preview,

	"POST /v1/hosts/{}/shell": rootShell, "POST /v1/hosts/{}/shell/recordings": rootShell,

	"DELETE /v1/hosts/{}": "the console uses POST /v1/hosts/{host}/forget, which does the same",
}

// TestConsoleHasEveryVerb: each verb is in the console or listed with a reason, and the lists are current.
func TestConsoleHasEveryVerb(t *testing.T) {
	root := commands(io.Discard)
	has := map[string]bool{}
	pages := map[string]bool{}
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	name := func(c *cobra.Command) string { return strings.TrimPrefix(c.CommandPath(), "roost ") }
	for _, e := range console.Equivalents() {
		pages[e.Path] = true
		if e.Verb != "" {
			c, _, _ := root.Find(strings.Fields(e.Verb)[1:]) // TestConsoleVerbs reports an error
			has[name(c)] = true
		}
	}
	for verb, page := range shownOnPage {
		if c, _, _ := root.Find(strings.Fields(verb)); name(c) != verb || !pages[page] {
			t.Errorf("there is no verb %s, or no page %s", verb, page)
		}
		has[verb] = true
	}
	unused := maps.Clone(verbsNotInConsole)
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		verb := name(c)
		switch isNoun := c.HasSubCommands() && c.Use == c.Name(); {
		case c.Hidden || c.Deprecated != "" || c.IsAdditionalHelpTopicCommand():
			return
		case verbsNotInConsole[verb] != "" && !has[verb]:
			delete(unused, verb)
			return
		case c != root && !isNoun && !has[verb]:
			t.Errorf("the console does not have roost %s; add it, or list it with the reason", verb)
		}
		for _, sub := range c.Commands() {
			visit(sub)
		}
	}
	visit(root)
	for verb := range unused {
		t.Errorf("roost %s is listed as an exception, but is in the console or does not exist", verb)
	}
}

// TestConsoleHasEveryRoute is the same for the routes with which operators change the site.
func TestConsoleHasEveryRoute(t *testing.T) {
	text, err := os.ReadFile("docs/reference/openapi.json") // TestReference keeps it current
	if err != nil {
		t.Fatal(err)
	}
	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	placeholder := regexp.MustCompile(`\{\w+\}`)
	var calls []string
	for _, e := range console.Equivalents() {
		call, _, _ := strings.Cut(e.Call, "?")
		calls = append(calls, placeholder.ReplaceAllString(call, "{}"))
	}
	unused := maps.Clone(routesNotInConsole)
	for path, methods := range document.Paths {
		for method := range methods {
			route := strings.ToUpper(method) + " " + placeholder.ReplaceAllString(path, "{}")
			forHosts := strings.HasPrefix(path, "/v1/node/") || strings.HasPrefix(path, "/v1/enrolment")
			if method == "get" || forHosts || slices.Contains(calls, route) {
				continue
			}
			delete(unused, route)
			if routesNotInConsole[route] == "" {
				t.Errorf("the console does not call %s; add a button, or list it with the reason", route)
			}
		}
	}
	for route := range unused {
		t.Errorf("%s is listed as an exception, but is in the console or does not exist", route)
	}
}
