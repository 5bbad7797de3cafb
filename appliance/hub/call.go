package hub

import (
	"crypto/rand"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/link"
)

// pendingCall is a call that the site has not answered.
type pendingCall struct {
	target string
	answer chan callAnswer // buffered; the site's handler sends once
}

type callAnswer struct {
	conn    net.Conn // nil if the site has refused
	refusal string
}

func (h *Hub) callRoutes() []*route {
	return []*route{
		stream(http.MethodPost, "/v1/sites/{site}/calls", reader, "callSite", mediaBytes, h.placeCall).
			reads("target").takes(mediaBytes).audited("call site").withKey(),
		stream(http.MethodPost, "/v1/link/calls/{call}", member, "answerCall", mediaBytes, h.answerCall).
			reads("refused").takes(mediaBytes),
	}
}

// placeCall asks a site to connect, and copies bytes that the hub cannot read.
func (h *Hub) placeCall(c *call, w http.ResponseWriter) error {
	id, pending := rand.Text(), &pendingCall{target: c.query("target"), answer: make(chan callAnswer, 1)}
	if err := h.offerCall(c, id, pending); err != nil {
		return err
	}
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		c.site.openCalls--
		delete(c.site.calls, id)
		c.site.wake()
		if len(pending.answer) > 0 { // it arrived too late
			if late := <-pending.answer; late.conn != nil {
				late.conn.Close()
			}
		}
	}()
	timeout := time.NewTimer(link.Timeout)
	defer timeout.Stop()
	name := c.request.PathValue("site")
	select {
	case answer := <-pending.answer:
		if answer.conn == nil {
			return api.Conflict.Errorf("cannot call site %s: %s", name, answer.refusal)
		}
		link.Serve(w, c.request, answer.conn)
		return nil
	case <-timeout.C:
		return api.Busy.Errorf("cannot call site %s: it does not respond", name)
	case <-c.ctx.Done():
		return nil
	}
}

func (h *Hub) offerCall(c *call, id string, pending *pendingCall) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := c.site
	switch {
	case !slices.Contains(api.CallTargets(), pending.target) || c.request.ProtoMajor < 2:
		return api.Invalid.Errorf("cannot call site %s: want HTTP/2, and one of the targets %s", s.name,
			strings.Join(api.CallTargets(), ", "))
	case s.link == nil:
		return &api.Problem{
			Kind: api.Conflict, Detail: "cannot call site " + s.name + ": it is " + s.state(),
			Hint: "roost fleet show " + s.name + " shows its last report",
		}
	case s.openCalls >= api.MaxCalls:
		return api.Busy.Errorf("cannot call site %s: it has %d open calls, which is the limit", s.name, s.openCalls)
	}
	if err := h.db.Write(c.ctx, h.audit(c, "site/"+s.name, pending.target)); err != nil {
		return err
	}
	if s.calls == nil {
		s.calls = map[string]*pendingCall{}
	}
	s.calls[id] = pending
	s.openCalls++
	s.wake()
	return nil
}

func (h *Hub) answerCall(c *call, w http.ResponseWriter) error {
	near, far := net.Pipe()
	answer := callAnswer{conn: far}
	if answer.refusal = api.Sanitize(c.query("refused"), maxText); answer.refusal != "" {
		answer.conn = nil
	}
	id := c.request.PathValue("call")
	h.mu.Lock()
	pending := c.site.calls[id]
	if delete(c.site.calls, id); pending != nil {
		pending.answer <- answer
		c.site.wake()
	}
	h.mu.Unlock()
	if pending == nil {
		return api.NotFound.Errorf("cannot answer call: the site has no such call")
	}
	if answer.conn != nil {
		link.Serve(w, c.request, near)
	}
	return nil
}
