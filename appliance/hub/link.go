package hub

import (
	"bytes"
	"encoding/json"
	"net/http"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/rest"
	"roost/appliance/trust"
)

// missedHeartbeats is the number of intervals without a heartbeat after which the hub closes a link.
const missedHeartbeats = 3

// connection is the link of a controller.
type connection struct {
	*peer
	changed chan struct{} // what the hub sends on it may have changed
}

func (h *Hub) linkRoutes() []*route {
	return []*route{
		on(http.MethodPut, "/v1/link/report", member, "report", h.putReport).maxBody(api.MaxReportBytes),
		on(http.MethodPost, "/v1/link/heartbeat", member, "sendHeartbeat", h.heartbeat),
		on(http.MethodGet, "/v1/link/state", member, "showLinkState", h.linkState),
		stream(http.MethodGet, "/v1/link/desired", member, "followDesiredState", rest.JSONLines, h.sendDesired).
			reads("instance", "keepsOrder").returns(reflect.TypeFor[api.Desired]()),
		on(http.MethodPost, "/v1/sites/{site}/report", operator, "importReport", h.importReport).
			audited("import report").withKey().maxBody(documentsLimit),
	}
}

// wake makes the hub send the site's desired state, if that has changed.
func (s *site) wake() {
	if s.link != nil {
		s.link.wake()
	}
}

func (c *connection) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// disconnect closes the site's link. Closing can wait for a dead peer, so it happens in the background.
func (s *site) disconnect() {
	if s.link != nil {
		go s.link.conn.Close()
		s.link = nil
	}
}

func (h *Hub) heartbeat(c *call, _ *nothing) (nothing, error) {
	now := h.config.Now()
	if now.Hour() != c.site.LastSeen.Hour() { // after a crash, the stored time is at most an hour old
		h.unsaved[c.site] = true
	}
	c.site.LastSeen = now
	return nothing{}, nil
}

// linkState lets a controller without quorum find out whether another one is alive.
func (h *Hub) linkState(c *call, _ *nothing) (out api.LinkState, _ error) {
	_, caller := trust.LinkedController(c.peer.chain)
	for _, l := range c.site.diagnostic {
		if l.authority != caller {
			out.NoQuorum = append(out.NoQuorum, l.Host)
		}
	}
	out.Connected = c.site.link != nil || len(out.NoQuorum) > 0
	return out, nil
}

func (h *Hub) dropStaleLinks(now time.Time) {
	h.dropMachines(now)
	for _, s := range h.byName {
		if s.link != nil && now.Sub(s.LastSeen) > missedHeartbeats*api.HeartbeatInterval(s.Report.HeartbeatSeconds) {
			s.disconnect()
			h.unsaved[s] = true
		}
		s.dropDiagnostic(func(l *diagnosticLink) bool {
			return now.Sub(l.lastSeen) > missedHeartbeats*api.DiagnosticHeartbeat
		})
	}
}

// connect makes a connection the link of a site, instead of any other.
func (h *Hub) connect(c *call) (*connection, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := c.site
	now := h.config.Now()
	instance := api.Sanitize(c.query("instance"), maxName)
	if s.Report == nil || h.sites[s.id] != s {
		return nil, api.Conflict.Errorf("cannot serve site: it must send its report first")
	}
	if err := s.checkRetired(c.peer.chain); err != nil { // since the request was authorized
		return nil, err
	}
	if instance != s.instances[0] {
		if instance == s.instances[1] { // a controller never returns with the same instance after a failover
			s.doubled.extend(now, doubledFor)
		}
		s.instances = [2]string{instance, s.instances[0]}
	}
	if s.link != nil && s.link.conn == c.peer.conn {
		return nil, api.Conflict.Errorf("cannot serve site: this link already has a stream")
	}
	s.linked = [flapLinks]time.Time(append(s.linked[1:], now))
	if now.Sub(s.linked[0]) < flappingFor && s.flapping.extend(now, flappingFor) {
		h.config.Log.Warn("a site connects again and again", "site", s.name, "source", c.request.RemoteAddr)
	}
	s.disconnect()
	s.link = &connection{peer: c.peer, changed: make(chan struct{}, 1)}
	s.LastSeen = now
	s.wake()
	return s.link, nil
}

// sendDesired writes the site's desired state, and again whenever it changes, as it does twice for each call. Only a
// site of release 0.4 needs its order again each time.
func (h *Hub) sendDesired(c *call, w http.ResponseWriter) error {
	own, err := h.connect(c)
	if err != nil {
		return err
	}
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if c.site.link == own {
			h.unsaved[c.site] = true
			c.site.link = nil
		}
	}()
	w.Header().Set("Content-Type", rest.JSONLines)
	keepsOrder := c.query("keepsOrder") == "true"
	delivered := "" // ID of the task whose order the site has kept
	for sent := []byte(nil); ; {
		select {
		case <-own.changed:
		case <-c.ctx.Done():
			return nil
		}
		h.mu.Lock()
		desired, o := h.desired(c.site)
		h.mu.Unlock()
		text, _ := json.Marshal(desired) // it has only plain values, and the ID of its task identifies the order
		if bytes.Equal(text, sent) {
			continue
		}
		sent = text
		if o == nil {
			delivered = ""
		} else if desired.Configure.ID == delivered {
			o = nil
		} else if keepsOrder {
			delivered = desired.Configure.ID
		}
		if h.writeDesired(c, w, desired, o) != nil {
			return nil // the site is gone, or connects again
		}
	}
}

// writeDesired writes a desired state with the order of its task, which may be nil. Few orders are unpacked at a time,
// because a wave begins for thousands of sites at once.
func (h *Hub) writeDesired(c *call, w http.ResponseWriter, desired *api.Desired, o *order) (err error) {
	if o != nil {
		select {
		case h.deliveries <- struct{}{}:
		case <-c.ctx.Done():
			return c.ctx.Err()
		}
		release := sync.OnceFunc(func() { <-h.deliveries })
		defer release()
		defer time.AfterFunc(time.Second, release).Stop() // a site with a slow link must not keep others waiting
		desired.Configure.Order, err = h.parts.unpack(c.ctx, o)
		if err != nil {
			h.config.Log.Error("cannot deliver order", "site", c.site.id, "error", err)
			return err
		}
	}
	control := http.NewResponseController(w)
	control.SetWriteDeadline(time.Now().Add(4 * link.Timeout))
	defer control.SetWriteDeadline(time.Time{})
	return json.NewEncoder(link.Writer(w, link.SiteFrames)).Encode(desired)
}

func (h *Hub) versions(s *site) api.DocumentVersions {
	return api.DocumentVersions{
		Charter: h.fleet.Charter.Version, People: h.fleet.People.Version, Admission: s.admitted,
		Order: s.Order.version(),
	}
}

// desired returns the desired state of a site, and separately the order of its task.
func (h *Hub) desired(s *site) (d *api.Desired, o *order) {
	d = &api.Desired{Versions: h.versions(s)}
	all := h.fleet.Documents
	all.Admission = s.Admission
	if h.fleet.People.Fleet == "" { // its signer is no longer an admin, so the site would refuse it
		all.People = nil
	}
	d.Documents = all.NewerThan(d.Versions, s.Report.Versions)
	d.Update, _ = h.task(s, api.CampaignUpdate)
	d.Configure, o = h.task(s, api.CampaignConfigure)
	d.Calls = s.callsFor(nil)
	d.Backup = s.backedUp
	if d.Backup.IsZero() && len(s.backups) > 0 {
		d.Backup = s.backups[0].Time
	}
	return d, o
}
