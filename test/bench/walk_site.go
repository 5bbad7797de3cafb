package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/console"
	"roost/appliance/spec"
	"roost/images/sleep"
	"roost/test/simulated"
)

const (
	sampleHost    = "simulated-0"
	alarmsOfHost  = 75 // 15,000 with 200 hosts
	recordsOfHost = 10 // audit records, besides those of its enrollment
)

// walkSite walks a site with one controller and simulated workers.
func (b *bench) walkSite(ctx context.Context) ([]Row, error) {
	return b.walk(ctx, walker{
		name: "site", pages: console.Pages(), sizes: [3]int{1, max(b.walkHosts/10, 2), b.walkHosts},
		describe: func(hosts int) string { return fmt.Sprintf("%d hosts and %d alarms", hosts, hosts*alarmsOfHost) },
		with:     (*bench).withSite, more: measureAtLimit,
	})
}

// measureAtLimit returns the rows that only the largest site has.
func measureAtLimit(ctx context.Context, t *target) ([]Row, error) {
	watches, err := watchLists(ctx, t)
	if err != nil {
		return watches, err
	}
	change, err := changeSetting(ctx, t)
	return append(watches, change...), err
}

func (b *bench) withSite(ctx context.Context, hosts int, measure func(*target) error) error {
	h, err := layHub(ctx)
	if err != nil {
		return err
	}
	defer h.cut()
	s, err := b.foundSite(ctx, h)
	if err != nil {
		return err
	}
	defer s.close()
	crowd := s.machines()
	crowd.Conditions = failingDisks
	crowd.Configurable = true
	dial := func(i int) simulated.Dial { return h.dial("client", machineAddress(i%machines)) }
	stop, err := crowd.Workers(ctx, hosts, dial)
	if err != nil {
		return err
	}
	defer stop()
	t := &target{bench: b, pid: s.running["one"].cmd.Process.Pid, home: filepath.Join(s.dir, "home")}
	t.meter, err = s.startMeter()
	if err != nil {
		return err
	}
	defer t.meter.close()
	if err := s.fill(ctx, t, hosts); err != nil {
		return err
	}
	return measure(t)
}

// failingDisks returns the conditions of a simulated host. A third is critical, because a site limits the others.
func failingDisks(host *api.Assignment) []api.Condition {
	conditions := make([]api.Condition, alarmsOfHost)
	for i := range conditions {
		conditions[i] = api.Condition{
			Kind: "disk-failing", Entity: fmt.Sprintf("host/%s/disk/S6XNNS0T%04d", host.Host, i), Severity: api.Major,
			Text: host.Name + ": 4 % of the spare blocks of this disk are left, its limit is 10 %",
		}
		if i%3 == 0 {
			conditions[i].Severity = api.Critical
		}
	}
	return conditions
}

func (s *site) startMeter() (*meter, error) {
	certificate, err := s.root.Server([]net.IP{net.IPv4(127, 0, 0, 1)}, time.Now())
	if err != nil {
		return nil, err
	}
	controller, err := url.Parse(s.file.Controller)
	if err != nil {
		return nil, err
	}
	return startMeter(certificate, func(m *meter) http.Handler {
		return m.proxy(controller.Host, s.admin.MultiplexedTransport())
	})
}

// fill gives the user access through the meter, and the site its history and a large configuration.
func (s *site) fill(ctx context.Context, t *target, hosts int) error {
	s.access.URL = t.meter.url
	if err := s.access.Save(filepath.Join(t.home, "roost", s.file.Name+".json")); err != nil {
		return err
	}
	if err := s.awaitDefaults(ctx); err != nil {
		return err
	}
	for i := range hosts * recordsOfHost {
		if _, err := s.admin.LogEvent(ctx, api.ManualReport{Text: fmt.Sprint("inspection ", i)}); err != nil {
			return err
		}
	}
	var lines []string
	var err error
	for i := range 1000 { // 32 KB
		lines = append(lines, fmt.Sprintf("10.88.%d.%d till-%04d.shop.example", i/250, i%250+1, i))
	}
	for _, line := range [][]string{
		{"site", "config", "set", "--yes", "hosts=[" + strings.Join(lines, ",") + "]"},
		{"host", "config", "set", "--yes", sampleHost, "timeZone=Europe/Paris"},
		{"host", "config", "set", "--yes", sampleHost, "timeZone=Europe/Rome"},
		{"operator", "add", "bob", "--role", "reader", "--file", "bob.json"},
	} {
		if _, err := t.roost(ctx, line...); err != nil {
			return err
		}
	}
	t.samples, err = s.samples(ctx, hosts)
	if err != nil {
		return err
	}
	ticket, _, err := s.admin.Ticket(ctx, api.Ticket{})
	if err != nil {
		return err
	}
	return t.signIn(ctx, "/enter/"+ticket.Ticket)
}

// awaitDefaults waits until the site has added this release's defaults to its configuration. That change would conflict
// with those of the walk.
func (s *site) awaitDefaults(ctx context.Context) error {
	return s.running["one"].await(ctx, time.Minute, func() bool {
		config, err := s.admin.SiteConfig(ctx, 0)
		return err == nil && config.Firewall != nil
	})
}

// samples returns the names of objects that exist. It starts and aborts an update, so that there is one.
func (s *site) samples(ctx context.Context, hosts int) (map[string]string, error) {
	alarm, err := s.awaitAlarms(ctx, hosts*alarmsOfHost)
	if err != nil {
		return nil, err
	}
	update, err := s.admin.StartUpdate(ctx, api.Update{Release: api.Release{Digest: s.releases[1]}})
	if err != nil {
		return nil, err
	}
	_, abortErr := s.admin.AbortUpdate(ctx, update.ID)
	operations, operationsErr := s.admin.Operations(ctx, api.OperationFilter{})
	siteRevisions, siteErr := s.admin.SiteRevisions(ctx)
	hostRevisions, hostErr := s.admin.HostRevisions(ctx, sampleHost)
	operators, operatorsErr := s.admin.Operators(ctx)
	if err := errors.Join(abortErr, operationsErr, siteErr, hostErr, operatorsErr); err != nil {
		return nil, err
	}
	bob := operators[slices.IndexFunc(operators, func(o api.Operator) bool { return o.Name == "bob" })]
	hostRevision := fmt.Sprint(hostRevisions[len(hostRevisions)-2].Revision)
	return map[string]string{
		"ALARM": alarm, "DIGEST": string(s.releases[1]), "FIELD": "timeZone", "FILE": outputFile,
		"FINGERPRINT": string(bob.Fingerprint), "HOST": sampleHost, "HOST-REVISION": hostRevision,
		"OPERATION": operations[0].ID, "OPERATOR": bob.Name, "RELEASE": "edge:1.0",
		"REVISION": fmt.Sprint(siteRevisions[0].Revision), "SERVICE": spec.SiteGroup,

		"/search": "/search?q=simulated",
		"/hosts/{host}/configuration/{revision}/restore": "/hosts/" + sampleHost + "/configuration/" + hostRevision +
			"/restore",
	}, nil
}

// awaitAlarms waits until the site has about n active alarms, and returns the ID of one.
func (s *site) awaitAlarms(ctx context.Context, n int) (id string, err error) {
	err = s.running["one"].await(ctx, 10*time.Minute, func() bool {
		alarms, _, _ := s.admin.Alarms(ctx, true) // a busy controller may respond later
		alarms = slices.DeleteFunc(alarms, func(a api.Alarm) bool { return a.State != api.Active })
		if len(alarms) < n*97/100 { // the site's own alarms count toward its limit
			return !sleep.For(ctx, 3*time.Second)
		}
		id = alarms[0].ID
		return true
	})
	return id, err
}

// changeSetting measures the controller's CPU time for a change of one setting: until the command ends, and until all
// hosts have confirmed it.
func changeSetting(ctx context.Context, t *target) ([]Row, error) {
	t.bench.say("changing a setting")
	const after = 12 * time.Second // a host receives the change with one heartbeat, and confirms it with the next
	var stored, confirmed, idle []float64
	for i := range 5 {
		began := time.Now()
		c, err := t.measure(ctx, task{run: func(ctx context.Context) (time.Duration, error) {
			return t.roost(ctx, "site", "config", "set", "--yes", fmt.Sprint("dns=10.77.0.", 50+i))
		}})
		if err != nil {
			return nil, err
		}
		delivery, err := watchFor(ctx, t.pid, after)
		if err != nil {
			return nil, err
		}
		rest, err := watchFor(ctx, t.pid, time.Since(began))
		if err != nil {
			return nil, err
		}
		stored = append(stored, c.server.Seconds())
		confirmed = append(confirmed, (c.server + delivery.processor).Seconds())
		idle = append(idle, rest.processor.Seconds())
	}
	slices.Sort(stored)
	slices.Sort(confirmed)
	slices.Sort(idle)
	const what = "CPU of the server: changing a setting, with 32 KB stored, "
	note := fmt.Sprintf("until %v after the command, above the %.2f s of as long without a change; medians of 5",
		after, idle[2])
	return []Row{
		{What: what + "until the command ends", Unit: Seconds, Target: Target{Limit: 0.5},
			Results: []Result{sideOf(ours, stored[2], "median of 5", nil)}},
		{What: what + "until all hosts confirm it", Unit: Seconds, Target: Target{Limit: 0.5},
			Results: []Result{sideOf(ours, max(0, confirmed[2]-idle[2]), note, nil)}},
	}, nil
}
