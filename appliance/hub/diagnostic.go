package hub

import (
	"cmp"
	"encoding/json"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/alarm"
	"roost/appliance/rest"
	"roost/appliance/trust"
	"roost/images"
)

// A controller without quorum opens a diagnostic link. Its certificate is of another kind than that of the active
// controller, and admits it only to the routes of this file. The link changes no record of its site.

const maxDiagnosticLinks = 16 // per site

// diagnosticLink is the link of a controller without quorum.
type diagnosticLink struct {
	api.DiagnosticLink
	connection
	authority images.Digest // fingerprint of the controller's CA
	lastSeen  time.Time
	done      <-chan struct{} // closed when the link has ended
}

// ended returns a channel that is closed at the end of the link. For nil, it never is: a call to the active controller
// waits for its successor.
func (l *diagnosticLink) ended() <-chan struct{} {
	if l == nil {
		return nil
	}
	return l.done
}

func (h *Hub) diagnosticRoutes() []*route {
	const path = "/v1/link/diagnostic"
	return []*route{
		stream(http.MethodGet, path+"/calls", diagnostic, "followDiagnosticCalls", rest.JSONLines, h.sendCalls).
			reads("name").returns(reflect.TypeFor[api.PendingCalls]()),
		stream(http.MethodPost, path+"/calls/{call}", diagnostic, "answerDiagnosticCall", rest.Bytes, h.answerCall).
			reads("refused", "code").takes(rest.Bytes),
		on(http.MethodPost, path+"/heartbeat", diagnostic, "sendDiagnosticHeartbeat", h.diagnosticHeartbeat),
	}
}

// authorizeDiagnostic admits a controller without quorum, unless it was retired or its site was removed.
func (h *Hub) authorizeDiagnostic(c *call) error {
	if c.peer.diagnosticSite == "" {
		return api.Denied.Errorf("cannot do this without the certificate of a diagnostic link")
	}
	c.site = h.sites[c.peer.diagnosticSite]
	if c.site == nil {
		return api.NotFound.Errorf("cannot serve site: the hub has no admission for it")
	}
	return c.site.checkRetired(c.peer.chain)
}

// connectDiagnostic makes a connection the diagnostic link of its controller, instead of an earlier one.
func (h *Hub) connectDiagnostic(c *call) (*diagnosticLink, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.authorizeDiagnostic(c); err != nil { // the site may have changed since the request was authorized
		return nil, err
	}
	s := c.site
	own := &diagnosticLink{connection: connection{peer: c.peer, changed: make(chan struct{}, 1)}, done: c.ctx.Done()}
	own.Host, own.authority = trust.LinkedController(c.peer.chain)
	own.Name = c.query("name")
	own.Since = h.config.Now()
	if err := s.checkDiagnostic(own); err != nil {
		return nil, err
	}
	s.dropDiagnostic(func(other *diagnosticLink) bool { return other.authority == own.authority })
	s.diagnostic = append(s.diagnostic, own)
	slices.SortStableFunc(s.diagnostic, func(a, b *diagnosticLink) int { return strings.Compare(a.Name, b.Name) })
	own.lastSeen = own.Since
	s.diagnosed = own.Since
	own.wake()
	return own, nil
}

// checkDiagnostic returns an error if a site cannot have a further diagnostic link.
func (s *site) checkDiagnostic(next *diagnosticLink) error {
	if err := charter.CheckName("controller", next.Name); err != nil { // it becomes a part of commands
		return api.Invalid.Wrap(err)
	}
	replaces := slices.ContainsFunc(s.diagnostic, func(l *diagnosticLink) bool { return l.authority == next.authority })
	switch {
	case s.Report == nil || s.Report.Offline:
		return api.Conflict.Errorf("cannot serve site: it is %s", s.state())
	case s.diagnosticOf(next.peer) != nil:
		return api.Conflict.Errorf("cannot serve site: this link already has a stream")
	case len(s.diagnostic) >= maxDiagnosticLinks && !replaces:
		return api.Busy.Errorf("cannot serve site: it has %d diagnostic links, which is the limit", maxDiagnosticLinks)
	}
	return nil
}

// diagnosticOf returns the diagnostic link on a connection, or nil.
func (s *site) diagnosticOf(p *peer) *diagnosticLink {
	for _, l := range s.diagnostic {
		if l.peer == p {
			return l
		}
	}
	return nil
}

// dropDiagnostic closes some diagnostic links. Closing can wait for a dead peer, so it happens in the background.
func (s *site) dropDiagnostic(selects func(*diagnosticLink) bool) {
	s.diagnostic = slices.DeleteFunc(s.diagnostic, func(l *diagnosticLink) bool {
		drops := selects(l)
		if drops {
			go l.conn.Close()
		}
		return drops
	})
}

// sendCalls writes the calls that wait for a controller without quorum, and again whenever they change.
func (h *Hub) sendCalls(c *call, w http.ResponseWriter) error {
	own, err := h.connectDiagnostic(c)
	if err != nil {
		return err
	}
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		c.site.diagnostic = slices.DeleteFunc(c.site.diagnostic, func(l *diagnosticLink) bool { return l == own })
	}()
	w.Header().Set("Content-Type", rest.JSONLines)
	lines := json.NewEncoder(link.Writer(w, link.SiteFrames))
	for {
		select {
		case <-own.changed:
		case <-c.ctx.Done():
			return nil
		}
		h.mu.Lock()
		pending := api.PendingCalls{Calls: c.site.callsFor(own)}
		h.mu.Unlock()
		if lines.Encode(pending) != nil {
			return nil // the controller is gone, or connects again
		}
	}
}

// diagnosticHeartbeat does not change the site's LastSeen, which tells the age of its report.
func (h *Hub) diagnosticHeartbeat(c *call, _ *nothing) (nothing, error) {
	own := c.site.diagnosticOf(c.peer)
	if own == nil {
		return nothing{}, api.Conflict.Errorf("cannot accept heartbeat: the connection is not a diagnostic link")
	}
	own.lastSeen = h.config.Now()
	c.site.diagnosed = own.lastSeen
	return nothing{}, nil
}

// showDiagnostic returns the diagnostic links of a site.
func (s *site) showDiagnostic() (out []api.DiagnosticLink) {
	for _, l := range s.diagnostic {
		out = append(out, l.DiagnosticLink)
	}
	return out
}

// callee returns the diagnostic link that a call reaches, or nil for the active controller. host is the ID of the
// controller that the caller wants. If it is empty, the active controller comes first, and then the first by name.
func (s *site) callee(host string) (*diagnosticLink, error) {
	if s.link != nil {
		if active, _ := trust.LinkedController(s.link.chain); host == "" || host == active {
			return nil, nil
		}
	}
	for _, l := range s.diagnostic {
		if host != "" && host != l.Host {
			continue
		}
		if !s.allows(api.AllowReach) { // the controller may have been cut off before the site withdrew it
			return nil, api.Conflict.Errorf("cannot call site %s: its membership does not allow calls", s.name)
		}
		return l, nil
	}
	if host != "" {
		return nil, &api.Problem{
			Kind: api.Conflict, Detail: "cannot call site " + s.name + ": that controller has no link",
			Hint: "roost fleet show " + s.name + " lists the controllers without quorum that have one",
		}
	}
	return nil, &api.Problem{
		Kind: api.Conflict, Detail: "cannot call site " + s.name + ": it is " + s.state(),
		Hint: "roost fleet show " + s.name + " shows its last report; a controller without quorum connects after 2 " +
			"minutes; if the site has left the fleet, run roost site join --group " + s.group + " directly at the site",
	}
}

// noQuorumAlarm returns the alarm of a site that only controllers without quorum have reached since its last
// heartbeat. It outlasts their links, so that a restart or a recovery does not raise site-silent in between.
func (s *site) noQuorumAlarm(now time.Time) (a alarm.Alarm, active bool) {
	raised := s.LastSeen.Add(api.DiagnosticDelay) // an active controller that only dials again raises nothing
	if s.link != nil || !s.diagnosed.After(s.LastSeen) || now.Sub(s.diagnosed) >= silentAfter || now.Before(raised) {
		return a, false
	}
	var names []string
	for _, l := range s.diagnostic {
		names = append(names, l.Name)
	}
	text := "no controller is active; connected without quorum: " + cmp.Or(strings.Join(names, ", "), "none at present")
	return alarm.NewAbout(s.subject, "site-no-quorum", raised, api.Sanitize(text, maxText)), true
}
