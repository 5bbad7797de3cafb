package hub

import (
	"cmp"
	"crypto/rand"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/database"
	"roost/appliance/rest"
)

// Shares of a site's [api.MaxCalls], so that no one locks the others out. A browser uses up to 6 connections.
const (
	maxPersonCalls   = 7
	maxNonAdminCalls = 9
	// maxVMOperatorCalls is for all operators of single VMs together.
	maxVMOperatorCalls = 7
)

// vmOperatorTarget is the only target for the operators of single VMs. The site checks their rights there.
const vmOperatorTarget = "api"

// siteCall is a call to a site. It is pending until the site answers.
type siteCall struct {
	target string
	caller *api.Person
	callee *diagnosticLink // nil: the active controller
	// Controller of the caller's request; valid while the call is in the site's openCalls.
	response *http.ResponseController
	answer   chan callAnswer // buffered; the site's handler sends once
}

type callAnswer struct {
	conn    net.Conn // nil if the site has refused
	refusal string
	code    api.Code // code of the refusal; may be empty
}

func (h *Hub) callRoutes() []*route {
	return []*route{
		stream(http.MethodPost, "/v1/sites/{site}/calls", reader, "callSite", rest.Bytes, h.placeCall).
			reads("target", "controller").takes(rest.Bytes).audited("call site").withKey().orVMOperator(),
		stream(http.MethodPost, "/v1/link/calls/{call}", member, "answerCall", rest.Bytes, h.answerCall).
			reads("refused", "code").takes(rest.Bytes),
	}
}

// placeCall asks a site to connect, and copies bytes that the hub cannot read.
func (h *Hub) placeCall(c *call, w http.ResponseWriter) error {
	id := rand.Text()
	pending := &siteCall{
		target: c.query("target"), caller: c.person, response: http.NewResponseController(w),
		answer: make(chan callAnswer, 1),
	}
	record, err := h.reserveCall(c, pending)
	if err != nil {
		return err
	}
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		c.site.openCalls = slices.DeleteFunc(c.site.openCalls, func(other *siteCall) bool { return other == pending })
		delete(c.site.calls, id)
		c.site.wakeCallee(pending)
		if len(pending.answer) > 0 { // it arrived too late
			if late := <-pending.answer; late.conn != nil {
				late.conn.Close()
			}
		}
	}()
	// The hub cannot know whether a call only reads, so each one is audited before the site learns of it.
	if err := h.db.Append(c.ctx, record); err != nil {
		return err
	}
	h.offerCall(c.site, id, pending)
	timeout := time.NewTimer(link.Timeout)
	defer timeout.Stop()
	name := c.request.PathValue("site")
	select {
	case answer := <-pending.answer:
		if answer.code == api.CodeTooManyCalls { // a call ends at the hub before it ends at the site
			return api.Busy.Errorf("cannot call site %s: %s", name, answer.refusal).WithCode(answer.code)
		} else if answer.conn == nil {
			return api.Conflict.Errorf("cannot call site %s: %s", name, answer.refusal)
		}
		link.Serve(w, c.request, answer.conn, link.PersonFrames)
		return nil
	case <-pending.callee.ended():
		return api.Conflict.Errorf("cannot call site %s: the link of %s has ended", name, pending.callee.Name)
	case <-timeout.C:
		return h.errNoAnswer(c.site, pending)
	case <-c.ctx.Done():
		return nil
	}
}

// reserveCall counts a call toward the limits of its site, and returns its audit record.
func (h *Hub) reserveCall(c *call, pending *siteCall) (record database.Change, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := c.site
	if !slices.Contains(api.CallTargets(), pending.target) || c.request.ProtoMajor < 2 {
		return record, api.Invalid.Errorf("cannot call site %s: want HTTP/2, and one of the targets %s", s.name,
			strings.Join(api.CallTargets(), ", "))
	}
	switch {
	case !c.isVMOperator():
	case pending.target != vmOperatorTarget || c.query("controller") != "":
		return record, errVMOperator(c.person)
	case s.link == nil:
		return record, api.Conflict.Errorf("cannot call site %s: it is %s; try again later", s.name, s.state())
	}
	pending.callee, err = s.callee(c.query("controller"))
	if err != nil {
		return record, err
	}
	if err := s.checkCalls(c.person); err != nil {
		return record, err
	}
	s.openCalls = append(s.openCalls, pending)
	detail := pending.target
	if pending.callee != nil {
		detail += " of " + pending.callee.Name + ", which has no quorum"
	}
	return h.audit(c, "site/"+s.name, detail), nil
}

// errNoAnswer returns the error of a call that has timed out. The link of a lost controller lasts for some minutes.
func (h *Hub) errNoAnswer(s *site, pending *siteCall) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	problem := &api.Problem{Kind: api.Busy, Detail: "cannot call site " + s.name + ": it does not respond"}
	if pending.callee == nil && len(s.diagnostic) > 0 {
		problem.Hint = "--site hub:" + s.name + "/" + s.diagnostic[0].Name + " reaches a controller without quorum"
	}
	return problem
}

// callsFor returns the pending calls to a controller without quorum, or to the active one for nil.
func (s *site) callsFor(callee *diagnosticLink) (out []api.Call) {
	for _, id := range slices.Sorted(maps.Keys(s.calls)) {
		if pending := s.calls[id]; pending.callee == callee {
			out = append(out, api.Call{ID: id, Target: pending.target})
		}
	}
	return out
}

// wakeCallee makes the hub send its pending calls to the controller that a call is for.
func (s *site) wakeCallee(call *siteCall) {
	if call.callee != nil {
		call.callee.wake()
	} else {
		s.wake()
	}
}

// isFor reports whether a peer of the call's site may answer it.
func (call *siteCall) isFor(p *peer) bool {
	if call.callee != nil {
		return call.callee.peer == p
	}
	return p.site != ""
}

func (h *Hub) offerCall(s *site, id string, pending *siteCall) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if s.calls == nil {
		s.calls = map[string]*siteCall{}
	}
	s.calls[id] = pending
	s.wakeCallee(pending)
}

// checkCalls returns an error if a person may not open another call.
func (s *site) checkCalls(p *api.Person) error {
	own := 0
	nonAdmin := 0
	vmOperators := 0
	for _, open := range s.openCalls {
		if open.caller.Key == p.Key {
			own++
		}
		if open.caller.Role != admin {
			nonAdmin++
		}
		if open.caller.Role == api.RoleVMOperator {
			vmOperators++
		}
	}
	switch {
	case own >= maxPersonCalls:
		return api.Busy.Errorf("cannot call site %s: you have %d open calls to it, which is the limit", s.name, own)
	case len(s.openCalls) >= api.MaxCalls:
		return api.Busy.Errorf("cannot call site %s: it has %d open calls, which is the limit", s.name, api.MaxCalls)
	case p.Role != admin && nonAdmin >= maxNonAdminCalls:
		return api.Busy.Errorf("cannot call site %s: its remaining calls are reserved for admins", s.name)
	case p.Role == api.RoleVMOperator && vmOperators >= maxVMOperatorCalls:
		return api.Busy.Errorf("cannot call site %s: its remaining calls are reserved for its operators", s.name)
	}
	return nil
}

// endRevokedCalls ends the calls of people who have lost their access to a site, or now have a lower role.
func (h *Hub) endRevokedCalls(now time.Time) {
	for _, s := range h.byName {
		for _, open := range s.openCalls {
			p, listed := h.people[open.caller.Key]
			hasAccess := listed && p.Reaches(s.id, s.group) && !p.Rights().EndedAt(now)
			if !hasAccess || api.RoleRank(p.Role) < api.RoleRank(open.caller.Role) {
				open.response.SetWriteDeadline(time.Unix(1, 0)) // resets the stream, even if the caller does not read
			}
		}
	}
}

func (h *Hub) answerCall(c *call, w http.ResponseWriter) error {
	near, far := net.Pipe()
	answer := callAnswer{conn: far}
	answer.refusal = api.Sanitize(c.query("refused"), maxText)
	if answer.refusal != "" {
		answer.conn = nil
		answer.code = cmp.Or(api.Code(c.query("code")), api.CodeOfSentence(answer.refusal))
	}
	id := c.request.PathValue("call")
	h.mu.Lock()
	pending := c.site.calls[id]
	found := pending != nil && pending.isFor(c.peer)
	if found {
		delete(c.site.calls, id)
		pending.answer <- answer
		c.site.wakeCallee(pending)
	}
	h.mu.Unlock()
	if !found {
		return api.NotFound.Errorf("cannot answer call: the site has no such call")
	}
	if answer.conn != nil {
		link.Serve(w, c.request, near, link.SiteFrames)
	}
	return nil
}
