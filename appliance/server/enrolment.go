package server

import (
	"net/http"
	"strconv"
	"time"

	"roost/appliance/api"
	certs "roost/appliance/certificate"
	"roost/appliance/enrol"
)

const (
	inventoryLimit = 1 << 20          // bytes of an enrolment or report; 24 disks and 64 interfaces take 40 KB
	longestPoll    = 60 * time.Second // a request may wait so long for what it asks for
)

// enrolmentRoutes are for machines that become hosts, and for hosts that report themselves.
func (s *Server) enrolmentRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	return []route{
		on(post, "/v1/enrolment", enrolling, "report an unknown machine", s.enrol).atMost(inventoryLimit).leniently(),
		on(get, "/v1/enrolment", enrolling, "wait for the grant", s.await).atActive().
			reads("wait").orPending("Nothing is decided yet."),
		on(post, "/v1/node/report", node, "report the host's status and get its orders", s.report).
			atMost(inventoryLimit).leniently(),
		on(post, "/v1/node/adopt", former, "ask a restored site to take this host back", s.adopt).
			atMost(inventoryLimit).leniently(),
		on(post, "/v1/node/certificate", node, "renew certificate", s.renew),
	}
}

type certificateRequest struct {
	Request string `json:"request"` // PEM
}

type certificate struct {
	Certificate string `json:"certificate"` // PEM chain
}

func (s *Server) enrol(c *call, in *api.Enrolment) (*api.Host, error) {
	return s.config.Enrol.Enrol(c.ctx, c.caller.Fingerprint, c.by.Source, in)
}

func (s *Server) await(c *call, _ *nothing) (*api.Grant, error) {
	return s.config.Enrol.Await(c.ctx, c.caller.Fingerprint, c.wait())
}

// wait returns how long a request may wait for its answer.
func (c *call) wait() time.Duration {
	seconds, _ := strconv.Atoi(c.request.URL.Query().Get("wait"))
	return min(max(time.Duration(seconds)*time.Second, 0), longestPoll)
}

func (s *Server) report(c *call, in *api.Report) (*api.Orders, error) {
	epoch, err := s.config.Store.Epoch(c.ctx)
	if err != nil {
		return nil, err
	}
	s.config.Enrol.Heard(c.caller.ID)
	orders, err := s.config.Host.Report(c.ctx, c.caller.ID, in)
	if err != nil {
		return nil, err
	}
	s.config.Host.Meet(c.caller.ID, c.caller.Cert.NotAfter, in)
	orders.Epoch, orders.Renew = epoch, certs.Renewable(c.caller.Cert, s.config.Now())
	return orders, nil
}

func (s *Server) adopt(c *call, in *api.Adoption) (*api.Host, error) {
	gone := api.Gone.Errorf("cannot take host %s back: it is no longer part of this site", c.caller.ID)
	if s.config.Backups == nil {
		return nil, gone
	}
	restored, err := s.config.Backups.Restored(c.ctx)
	if err != nil {
		return nil, err
	}
	if restored == nil { // then an operator has removed the host
		return nil, gone
	}
	who := enrol.Former{ID: c.caller.ID, Key: c.caller.Fingerprint}
	if who.Retired, err = s.showsRetired(c); err != nil {
		return nil, err
	}
	return s.config.Enrol.Adopt(c.ctx, c.by, who, in)
}

func (s *Server) renew(c *call, in *certificateRequest) (certificate, error) {
	chain, err := s.config.Trust.Renew(c.ctx, c.caller.ID, in.Request)
	return certificate{chain}, err
}
