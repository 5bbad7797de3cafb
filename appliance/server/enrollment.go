package server

import (
	"net/http"
	"strconv"
	"time"

	"roost/appliance/api"
	certs "roost/appliance/api/certificate"
	"roost/appliance/manager/host/enroll"
)

const (
	inventoryLimit = 1 << 20          // bytes of an enrollment or report; 24 disks and 64 NICs take 40 KB
	maxPollWait    = 60 * time.Second // longest wait of a long poll
)

// enrollmentRoutes serve enrollment, heartbeats and certificate renewal of hosts.
func (s *Server) enrollmentRoutes() []route {
	get := http.MethodGet
	post := http.MethodPost
	return []route{
		on(post, "/v1/enrolment", enrolling, "reportAnUnknownMachine", s.enroll).
			audited("report an unknown machine").maxBody(inventoryLimit).leniently(),
		on(get, "/v1/enrolment", enrolling, "waitForTheGrant", s.await).activeOnly().
			reads("wait").orPending("The machine is not approved yet."),
		on(post, "/v1/node/report", node, "reportTheHost'sStatusAndGetItsOrders", s.report).
			audited("report the host's status and get its orders").
			maxBody(inventoryLimit).leniently().forAllHosts(),
		on(post, "/v1/node/adopt", former, "askARestoredSiteToTakeThisHostBack", s.adopt).
			audited("ask a restored site to take this host back").
			maxBody(inventoryLimit).leniently(),
		on(post, "/v1/node/certificate", node, "renewCertificate", s.renew).
			audited("renew certificate").forAllHosts(),
	}
}

func (s *Server) enroll(c *call, in *api.Enrollment) (*api.Host, error) {
	return s.config.Enroll.Enroll(c.ctx, c.caller.Fingerprint, c.by.Source, in)
}

func (s *Server) await(c *call, _ *nothing) (*api.Grant, error) {
	return s.config.Enroll.Await(c.ctx, c.caller.Fingerprint, c.wait())
}

// wait returns the timeout of a long poll.
func (c *call) wait() time.Duration {
	seconds, _ := strconv.Atoi(c.request.URL.Query().Get("wait"))
	return min(max(time.Duration(seconds)*time.Second, 0), maxPollWait)
}

func (s *Server) report(c *call, in *api.Report) (*api.Orders, error) {
	epoch, err := s.config.Store.Epoch(c.ctx)
	if err != nil {
		return nil, err
	}
	s.config.Enroll.MarkSeen(c.caller.ID)
	in.Source = c.remoteSource()
	orders, err := s.config.Host.Report(c.ctx, c.caller.ID, in)
	if err != nil {
		return nil, err
	}
	s.config.Host.RecordContact(c.caller.ID, c.caller.Cert.NotAfter, in)
	s.config.Usage.Observe(c.caller.ID, in.Usage)
	s.observeWorkloads(c, in)
	orders.Epoch = epoch
	orders.Renew = certs.Renewable(c.caller.Cert, s.config.Now())
	return orders, nil
}

func (s *Server) adopt(c *call, in *api.Adoption) (*api.Host, error) {
	gone := api.Gone.Errorf("cannot readmit host %s: it is no longer part of this site", c.caller.ID)
	var err error
	gone.Reset, err = s.config.Enroll.ResetOf(c.ctx, c.caller.ID)
	if err != nil {
		return nil, err
	}
	if s.config.Controller == nil || gone.Reset != "" {
		return nil, gone
	}
	restored, err := s.config.Controller.Backups.Restored(c.ctx)
	if err != nil {
		return nil, err
	}
	if restored == nil { // never restored, so an operator removed the host
		return nil, gone
	}
	host := enroll.Former{ID: c.caller.ID, Key: c.caller.Fingerprint}
	host.Retired, err = s.usesRetiredCA(c)
	if err != nil {
		return nil, err
	}
	return s.config.Enroll.Adopt(c.ctx, c.by, host, in)
}

func (s *Server) renew(c *call, in *certificateRequest) (certificate, error) {
	chain, err := s.config.Trust.Renew(c.ctx, c.caller.ID, in.Request)
	return certificate{chain}, err
}
