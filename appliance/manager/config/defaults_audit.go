package config

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

const (
	maxObserved   = 200 // denials in the record
	sampleTimeout = 30 * time.Second

	// A client of Ceph keeps its connection to a monitor alive, and so sends more packets than a port scan.
	cephClientPackets = 100
	cephClientTimeout = time.Hour
)

// firewallAudit is the audit of the firewalls whose mode nobody has chosen. It identifies hosts by name, because a
// reinstalled host keeps its name and its overrides, but gets a new ID.
type firewallAudit struct {
	Site     bool     `json:"site,omitempty"`  // the audit covers the site, and the hosts that follow its mode
	Hosts    []string `json:"hosts,omitempty"` // further hosts
	Revision int64    `json:"revision"`        // revision of the store, at its start
	// Exempt lists the hosts for which an admin has chosen the mode audit. Their overrides alone cannot show that,
	// because a change of a host drops those that equal the site's values.
	Exempt []string `json:"exempt,omitempty"`
	// Elapsed is the time that active controllers have counted, in nanoseconds. It does not depend on the date.
	Elapsed time.Duration `json:"elapsed,omitempty"`
	// Starting is set until a sample is complete. Until then, an empty list of denials proves nothing.
	Starting bool `json:"starting,omitempty"`
	// Stalled is the name of a host that has not loaded its rules, which stops that count.
	Stalled string `json:"stalled,omitempty"`
	// Denials outlast those of the hosts, which forget them after an hour or a restart. [rankDenials] orders them.
	Denials []observedDenial `json:"denials,omitempty"`
}

// observedDenial is traffic that a host will deny. Packets is the highest count that the host has reported, and
// Connected remains set after the connection has ended.
type observedDenial struct {
	api.FirewallDenial
	Host string        `json:"host"` // name
	Seen time.Duration `json:"seen"` // value of Elapsed when the host last reported it
}

// auditSample is the result of an interval of the audit.
type auditSample struct {
	elapsed  time.Duration
	stalled  string
	denials  []observedDenial
	complete bool // every running host has responded, with its rules loaded
}

func audits(s *spec.Shared) bool { return s.Firewall.EffectiveMode() == spec.FirewallAudit }

// covers reports whether the end of the audit enforces a host's firewall. a may be nil.
func (a *firewallAudit) covers(h migrant) bool {
	if a == nil || !audits(&h.config.Shared) {
		return false
	}
	return a.Site && !h.ownMode && !slices.Contains(a.Exempt, h.Name) || slices.Contains(a.Hosts, h.Name)
}

// startAudit returns a new audit of the site. It takes over the further hosts of an earlier one, which may be nil.
func (f *migrationFacts) startAudit(earlier *firewallAudit) *firewallAudit {
	next := &firewallAudit{Site: true, Revision: f.revision, Starting: true}
	if earlier != nil {
		next.Hosts = earlier.Hosts
	}
	for _, h := range f.hosts {
		follows := audits(&f.site.Shared) && !h.ownMode
		if audits(&h.config.Shared) && !follows && !slices.Contains(next.Hosts, h.Name) {
			next.Exempt = append(next.Exempt, h.Name)
		}
	}
	return next
}

// auditsByMigration reports whether the last change of firewall.mode in the revisions of a site, which are in
// ascending order, is the start of an audit by the migration.
func auditsByMigration(revisions []*spec.SiteRevision) bool {
	var author string
	for _, r := range slices.Backward(revisions) {
		if !audits(&r.Config.Shared) {
			return author == migrationAuthor
		}
		author = r.By
	}
	return false
}

// withHost returns an audit that also covers a host, for the entire period. a may be nil.
func (a *firewallAudit) withHost(name string, revision int64) *firewallAudit {
	next := *cmp.Or(a, &firewallAudit{Revision: revision})
	next.Hosts = append(slices.Clip(next.Hosts), name)
	next.Elapsed = 0
	next.Starting = true
	return &next
}

// isComplete reports whether the firewalls can be enforced. a may be nil.
func (a *firewallAudit) isComplete() bool {
	return a != nil && a.Elapsed >= auditPeriod && a.Stalled == "" && a.cephClient() == ""
}

// cephClient returns the address of a connected client of Ceph that would be denied. Its disks would hang.
func (a *firewallAudit) cephClient() string {
	for _, d := range a.Denials {
		toMonitor := d.Protocol == "tcp" && (d.Port == 3300 || d.Port == 6789)
		if toMonitor && d.Packets >= cephClientPackets && a.Elapsed-d.Seen < cephClientTimeout {
			return d.Source
		}
	}
	return ""
}

// continueAudit returns the audit with the sample, and without the firewalls for which an admin has chosen a mode. It
// returns nil if none remains.
func (f *migrationFacts) continueAudit() *firewallAudit {
	have := f.record.Audit
	if have == nil {
		return nil
	}
	next := &firewallAudit{
		Revision: have.Revision, Elapsed: have.Elapsed, Starting: have.Starting, Stalled: have.Stalled,
	}
	next.Site = have.Site && audits(&f.site.Shared) && !f.modeChanged
	covered := map[string]*spec.Config{}
	for _, h := range f.hosts {
		if slices.Contains(have.Hosts, h.Name) && audits(&h.config.Shared) {
			next.Hosts = append(next.Hosts, h.Name)
		}
		if slices.Contains(have.Exempt, h.Name) && audits(&h.config.Shared) {
			next.Exempt = append(next.Exempt, h.Name)
		}
		if next.covers(h) {
			covered[h.Name] = h.config
		}
	}
	if !next.Site && len(next.Hosts) == 0 {
		return nil
	}
	denials := have.Denials
	if f.sample != nil {
		next.Starting = have.Starting && !f.sample.complete
		next.Stalled = f.sample.stalled
		if next.Stalled == "" {
			next.Elapsed += f.sample.elapsed
		}
		denials = mergeDenials(denials, f.sample.denials, next.Elapsed)
	}
	for _, d := range denials {
		if c := covered[d.Host]; c != nil && len(next.Denials) < maxObserved && f.wouldDeny(c, d.FirewallDenial) {
			next.Denials = append(next.Denials, d)
		}
	}
	return next
}

// mergeDenials returns the denials of both lists, in the order of [rankDenials].
func mergeDenials(earlier, latest []observedDenial, now time.Duration) []observedDenial {
	key := func(d observedDenial) observedDenial {
		d.Packets = 0
		d.Connected = false
		d.Seen = 0
		return d
	}
	list := slices.Clone(earlier)
	index := map[observedDenial]int{}
	for i, d := range list {
		index[key(d)] = i
	}
	for _, d := range latest {
		d.Seen = now
		if i, found := index[key(d)]; found {
			d.Packets = max(d.Packets, list[i].Packets)
			d.Connected = d.Connected || list[i].Connected
			list[i] = d
		} else {
			list = append(list, d)
		}
	}
	rankDenials(list)
	return list
}

// rankDenials sorts a list so that a port scan displaces no client. Connections are first, followed by the sources that
// have tried the fewest ports. Among equals, the most frequent are first.
func rankDenials(list []observedDenial) {
	tried := map[api.FirewallDenial]bool{}
	ports := map[string]int{}
	for _, d := range list {
		attempt := api.FirewallDenial{Source: d.Source, Protocol: d.Protocol, Port: d.Port}
		if !tried[attempt] { // on any host
			tried[attempt] = true
			ports[d.Source]++
		}
	}
	rank := func(d observedDenial) int {
		if d.Connected {
			return 0
		}
		return ports[d.Source]
	}
	slices.SortStableFunc(list, func(a, b observedDenial) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.Packets, a.Packets))
	})
}

// sample returns nil unless one is due. At the start of an audit, the first complete one is due at once.
func (g *Migration) sample(ctx context.Context, f *migrationFacts, now time.Time) *auditSample {
	if f.record.Audit == nil || g.sampled.IsZero() {
		g.sampled = now
	}
	if f.record.Audit == nil {
		return nil
	}
	summaries := g.Firewalls.Summaries()
	elapsed := now.Sub(g.sampled)
	early := elapsed < auditStep
	if early && (!f.record.Audit.Starting || !f.allAudit(summaries)) {
		return nil
	}
	out, responses := g.query(ctx, f, summaries)
	out.complete = f.allAudit(responses)
	if early && !out.complete {
		return nil
	}
	out.elapsed = elapsed
	g.sampled = now // before the write, so that no interval counts twice
	return out
}

// query asks all hosts for their denials, because their counts omit open connections. It also returns the responses,
// by host ID.
func (g *Migration) query(
	ctx context.Context, f *migrationFacts, summaries map[string]api.FirewallStatus,
) (*auditSample, map[string]api.FirewallStatus) {
	ctx, cancel := context.WithTimeout(ctx, sampleTimeout)
	defer cancel()
	out := &auditSample{}
	responses := map[string]api.FirewallStatus{}
	for _, i := range rand.Perm(len(f.hosts)) { // the timeout must not always omit the same hosts
		h := f.hosts[i]
		summary, connected := summaries[h.ID]
		switch {
		case !connected || !f.record.Audit.covers(h):
		case summary.Mode == spec.FirewallOff:
			out.stalled = max(out.stalled, h.Name)
		default:
			status, err := g.Firewalls.Show(ctx, h.ID)
			if err != nil {
				continue // the host keeps its denials for the next samples
			}
			responses[h.ID] = *status
			for _, d := range status.Denials {
				out.denials = append(out.denials, observedDenial{FirewallDenial: d, Host: h.Name})
			}
		}
	}
	return out, responses
}

// allAudit reports whether the audit has running hosts, and each has a status with its rules loaded.
func (f *migrationFacts) allAudit(statuses map[string]api.FirewallStatus) (found bool) {
	for _, h := range f.hosts {
		if !f.record.Audit.covers(h) || h.Phase != api.InService || h.Availability == api.Offline {
			continue
		}
		if status, ok := statuses[h.ID]; !ok || status.Mode == spec.FirewallOff {
			return false
		}
		found = true
	}
	return found
}

// FirewallAudit describes when the migration enforces the firewall, and what that will deny. It returns "" if no audit
// is in progress.
func FirewallAudit(tx *store.Tx) string {
	if audit := readMigration(tx).Audit; audit != nil {
		return audit.describe(tx.Now())
	}
	return ""
}

func (a *firewallAudit) describe(now time.Time) string {
	when := "on " + now.Add(auditPeriod-a.Elapsed).UTC().Format(time.DateOnly)
	switch {
	case a.Stalled != "":
		when = "after an audit that waits for " + a.Stalled + " to load its rules"
	case a.Elapsed < auditPeriod:
	case a.cephClient() != "":
		when = "once firewall.storage admits the Ceph client " + a.cephClient()
	default:
		when = "once the updates and changes in progress have ended"
	}
	text := "the firewall" + a.describeHosts() + " will be enforced " + when
	switch {
	case len(a.Denials) > 0:
		return text + ", and will deny " + a.describeDenials()
	case a.Starting:
		return text + "; the hosts are starting to audit, so its denials are not known yet"
	}
	return text + "; in " + describeElapsed(a.Elapsed) + " of the audit, it would have denied nothing"
}

// describeElapsed rounds the observed time down to a few steps, so that the text of the alarm rarely changes.
func describeElapsed(elapsed time.Duration) string {
	const day = 24 * time.Hour
	switch {
	case elapsed < time.Hour:
		return "less than an hour"
	case elapsed < 3*time.Hour:
		return "the first hour"
	case elapsed < day:
		return "the first 3 hours"
	case elapsed < 2*day:
		return "the first day"
	}
	return fmt.Sprintf("the first %d days", elapsed/day)
}

// describeHosts returns " of " and the names of the hosts, or "" if the audit covers the site.
func (a *firewallAudit) describeHosts() string {
	const maxLength = 150
	if a.Site {
		return ""
	}
	text := ""
	separator := " of "
	for i, name := range a.Hosts {
		if len(text)+len(name) > maxLength {
			return fmt.Sprintf("%s and %d more", text, len(a.Hosts)-i)
		}
		text += separator + name
		separator = ", "
	}
	return text
}

// describeDenials lists the first denials by source. The result fits into the text of an alarm, beside the hosts.
func (a *firewallAudit) describeDenials() string {
	maxLength := 330 - len(a.describeHosts())
	var sources []string
	ports := map[string][]string{}
	length := 0
	omitted := map[string]bool{}
	for _, d := range a.Denials {
		port := d.Protocol
		if d.Port != 0 {
			port = fmt.Sprintf("%d/%s", d.Port, d.Protocol)
		}
		needs := len(port) + len(", ")
		if ports[d.Source] == nil {
			needs += len(d.Source) + len(" to ")
		}
		switch {
		case slices.Contains(ports[d.Source], port): // on another host
		case length+needs > maxLength:
			omitted[d.Source+" "+port] = true
		default:
			length += needs
			ports[d.Source] = append(ports[d.Source], port)
			sources = append(sources, d.Source)
		}
	}
	var parts []string
	for _, source := range slices.Compact(slices.Sorted(slices.Values(sources))) {
		slices.Sort(ports[source])
		parts = append(parts, source+" to "+strings.Join(ports[source], ", "))
	}
	if len(omitted) > 0 {
		parts = append(parts, fmt.Sprintf("and %d more", len(omitted)))
	}
	return strings.Join(parts, "; ")
}
