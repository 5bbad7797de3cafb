package console

import (
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"
)

// route is a page with its own URL.
type route struct {
	path     string // pattern of [http.ServeMux]
	section  string // section of the navigation; [routes] sets it
	title    string // empty: the name in the URL
	tab      string // label among the tabs of the section; empty: no tab
	template string
	verb     string // equivalent roost command, with placeholders such as {host}
	call     string // equivalent API path, with the same placeholders
	method   string // API method; empty: GET
	keywords string // further words by which the search finds it
	polled   bool   // it shows progress or state that is no record, whose changes the site does not report

	vmOperators bool // the operators of single VMs may open it
}

// polled returns a route whose page reloads more often, and not for changes in between.
func polled(r route) route {
	r.polled = true
	return r
}

// pollSeconds returns the time after which an open page reloads although no record has changed.
func (r route) pollSeconds() int {
	if r.polled || r.section == "Workloads" {
		return 5
	}
	return 15
}

// expensiveInterval is the time between the reloads of graphs and of the results of a search.
const expensiveInterval = 30 * time.Second

// LoadsExpensive declares that the current panel reloads only at intervals, and reports whether this request loads it.
func (p *page) LoadsExpensive() bool {
	return p.loadsSlowly(strconv.FormatInt(p.now.Truncate(expensiveInterval).Unix(), 10), true)
}

// link returns the path without the pattern's end marker. It may contain placeholders.
func (r route) link() string { return strings.TrimSuffix(r.path, "{$}") }

// section is an entry of the navigation.
type section struct {
	Name   string
	Key    string // opens the section when pressed after g
	routes []route
}

// Path returns the path of the section's first page.
func (s section) Path() string { return s.routes[0].link() }

// sections returns the route table. The navigation, tabs, keyboard shortcuts and their help derive from it.
func sections() []section {
	return []section{
		{Name: "Site", Key: "s", routes: []route{
			{
				path: "/{$}", title: "Site", tab: "Overview", template: "site",
				verb: "roost alarm list", call: "/v1/alarms",
				keywords: "dashboard home health",
			},
			{
				path: "/controllers", title: "Controllers", tab: "Controllers", template: "controllers",
				verb: "roost site status", call: "/v1/site/status",
				keywords: "failover standby quorum high availability",
			},
			{
				path: "/backups", title: "Backups", tab: "Backups", template: "backups",
				verb: "roost site status", call: "/v1/site/status",
				keywords: "restore recovery kit",
			},
			polled(dataBackupsRoute()),
			backupFilesRoute(),
			verificationRoute(),
			checklistRoute(),
			{
				path: "/receivers", title: "Receivers", tab: "Receivers", template: "receivers",
				verb: "roost receiver list", call: "/v1/receivers",
				keywords: "notifications email webhook snmp chat",
			},
			{
				path: "/access", title: "Access", tab: "Access", template: "access",
				verb: "roost operator list", call: "/v1/site/operators",
				keywords: "operators users accounts roles sessions browsers secrets",
			},
			{
				path: "/hub", title: "Hub", tab: "Hub", template: "hub",
				verb: "roost site membership", call: membershipCall,
				keywords: "fleet",
			},
		}},
		{Name: "Hosts", Key: "h", routes: []route{
			{
				path: "/hosts", title: "Hosts", template: "hosts", verb: "roost host list", call: "/v1/hosts",
				keywords: "nodes servers machines",
			},
			{
				path: "/hosts/{host}", tab: "Overview", template: "host",
				verb: "roost host show {host}", call: "/v1/hosts/{host}",
			},
			{
				path: "/hosts/{host}/graphs", title: "Graphs", tab: "Graphs", template: "graphs",
				verb: "roost host top {host}", call: "/v1/hosts/{host}/graphs",
			},
			{
				path: "/hosts/{host}/hardware", title: "Hardware", tab: "Hardware", template: "hardware",
				verb: "roost host devices {host}", call: "/v1/hosts/{host}/inventory",
			},
			{
				path: "/hosts/{host}/firewall", title: "Firewall", tab: "Firewall", template: "firewall",
				verb: "roost host firewall {host}", call: "/v1/hosts/{host}/firewall",
			},
			{
				path: "/hosts/{host}/logs", title: "Logs", tab: "Logs", template: "logs",
				verb: "roost host logs {host}", call: "/v1/hosts/{host}/journal", method: http.MethodPost,
			},
			diskUsageRoute(),
			diagnosisRoute(),
			{
				path: "/hosts/{host}/configuration", title: "Configuration", tab: "Configuration",
				template: "hostconfig", verb: "roost host config {host}", call: "/v1/hosts/{host}/config",
			},
			hostEditRoute(),
		}},
		{Name: "Workloads", Key: "w", routes: slices.Concat([]route{
			{
				path: "/workloads", title: "Workloads", tab: "Overview", template: "workloads",
				verb: "roost workload list", call: "/v1/workloads",
				keywords: "pods containers",
			},
		}, applicationRoutes(), vmRoutes(), []route{registryRoute(), repairsRoute()})},
		{Name: "Services", Key: "v", routes: []route{
			{
				path: "/services", title: "Services", template: "services",
				verb: "roost site status", call: "/v1/site/services",
				keywords: "components",
			},
			{path: "/services/{service}", template: "service", verb: "roost site status", call: "/v1/site/services"},
			{
				path: "/services/groups/{service}", template: "group",
				verb: "roost service show {service}", call: "/v1/services/{service}",
			},
		}},
		{Name: "Alarms", Key: "a", routes: []route{
			{
				path: "/alarms", title: "Alarms", template: "alarms",
				verb: "roost alarm list --all", call: "/v1/alarms?all=true",
				keywords: "alerts faults problems",
			},
			{path: "/alarms/{alarm}", template: "alarm", verb: "roost alarm list --all", call: "/v1/alarms/{alarm}"},
		}},
		{Name: "Events", Key: "e", routes: []route{
			{
				path: "/events", title: "Events", tab: "Events", template: "events",
				verb: "roost event list", call: "/v1/events",
				keywords: "logs audit history",
			},
			polled(operationsRoute()),
		}},
		{Name: "Updates", Key: "u", routes: []route{
			{
				path: "/updates", title: "Updates", template: "updates",
				verb: "roost update status", call: "/v1/updates/latest",
				keywords: "upgrades releases versions rollback",
			},
			{
				path: "/releases/{release}/packages", title: "Packages", template: "packages",
				verb: "roost release packages {release}", call: "/v1/releases/{digest}/packages",
			},
		}},
		{Name: "Configuration", Key: "c", routes: []route{
			{
				path: "/configuration", title: "Configuration", template: "configuration",
				verb: "roost site config", call: "/v1/site/config",
				keywords: "settings revisions",
			},
			{
				path: "/configuration/edit", title: "Change the configuration", template: "edit",
				verb: "roost site config --edit", call: "/v1/site/config", method: http.MethodPut,
			},
		}},
	}
}

// routes returns all pages.
func routes() []route {
	var all []route
	for _, s := range sections() {
		for _, r := range s.routes {
			r.section = s.Name
			all = append(all, r)
		}
	}
	return append(all, route{path: "/help", title: "Help", template: "help"},
		route{path: "/search", title: "Search", template: "search"})
}
