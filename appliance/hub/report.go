package hub

import (
	"crypto/x509"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/alarm"
	"roost/appliance/trust"
	"roost/images"
)

// Limits of the texts in a report, in bytes.
const (
	maxName = 100
	maxText = 500
)

// sanitize bounds a report, and removes all that the site may not decide. Texts stay text, whatever they contain.
func sanitize(site string, r *api.FleetReport) error {
	if len(r.Hosts) > api.MaxReportHosts || len(r.Alarms) > api.MaxReportAlarms || len(r.Drift) > 100 {
		return api.Invalid.Errorf("cannot accept report: it has more than %d hosts or %d alarms",
			api.MaxReportHosts, api.MaxReportAlarms)
	}
	for _, authority := range r.Retired {
		if _, err := images.ParseDigest(string(authority)); err != nil {
			return api.Invalid.Errorf("cannot accept report: %.80q is not the fingerprint of a CA", authority)
		}
	}
	for i := range r.Hosts {
		h := &r.Hosts[i]
		h.Name = api.Sanitize(h.Name, maxName)
		h.State = api.Sanitize(h.State, maxName)
		h.Running = validRelease(h.Running)
		h.Fallback = validRelease(h.Fallback)
	}
	for i, a := range r.Alarms {
		if a.Severity.Rank() == 0 {
			a.Severity = api.Major
		}
		if a.Raised.Year() < 1970 || a.Raised.Year() > 9000 { // a time that JSON can store again
			a.Raised = time.Unix(0, 0)
		}
		r.Alarms[i] = api.FleetAlarm{
			ID: alarm.ID(site, "reported", a.ID), Kind: api.Sanitize(a.Kind, maxName), Severity: a.Severity,
			Name: api.Sanitize(a.Name, maxName), Title: api.Sanitize(a.Title, maxName),
			Text: api.Sanitize(a.Text, maxText), Remedy: api.Sanitize(a.Remedy, maxText), Raised: a.Raised.UTC(),
		}
	}
	r.Applications = r.Applications[:min(len(r.Applications), api.MaxReportApplications)]
	for i, a := range r.Applications {
		r.Applications[i] = a.Bounded()
	}
	for severity, n := range r.Active {
		if severity.Rank() == 0 || n <= 0 || n > 100_000 {
			delete(r.Active, severity)
		}
	}
	if b := r.DataBackup; b != nil {
		b.Complete = b.Complete.UTC()
		if b.Complete.Year() < 1970 || b.Complete.Year() > 9000 {
			b.Complete = time.Time{}
		}
	}
	for i, field := range r.Drift {
		r.Drift[i] = api.Sanitize(field, maxName)
	}
	r.Allow = slices.DeleteFunc(api.HubPermissions(), func(p string) bool { return !slices.Contains(r.Allow, p) })
	for _, t := range []*api.TaskStatus{r.Update, r.Configure} {
		if t != nil {
			t.ID = api.Sanitize(t.ID, maxName)
			t.Reason = api.Sanitize(t.Reason, maxText)
			t.State = api.TaskState(api.Sanitize(string(t.State), maxName))
		}
	}
	return nil
}

// validRelease returns nil for a release that no builder could have made.
func validRelease(r *api.ReleaseRef) *api.ReleaseRef {
	if r == nil {
		return nil
	}
	_, badName := images.ParseName(r.Name)
	_, badVersion := images.ParseVersion(string(r.Version))
	if badName != nil || badVersion != nil {
		return nil
	}
	if _, err := images.ParseDigest(string(r.Digest)); err != nil {
		r.Digest = "" // a host may have no record of it
	}
	return r
}

// takeReport replaces the report of a call's site.
func (h *Hub) takeReport(c *call, r *api.FleetReport, at time.Time) error {
	s := c.site
	if err := sanitize(s.id, r); err != nil {
		return err
	}
	if err := h.retire(c, r.Retired); err != nil {
		return err
	}
	s.LastSeen = at
	if reflect.DeepEqual(r, s.Report) {
		return nil
	}
	if len(r.Drift) == 0 {
		s.Drifted = time.Time{}
	} else if s.Drifted.IsZero() {
		s.Drifted = at
	}
	if s.Report == nil || !slices.Equal(r.Releases(), s.Report.Releases()) {
		s.Switched = at
	}
	s.setReport(r)
	h.unsaved[s] = true
	s.wake()
	return errors.Join(h.keepApplied(c), h.alarms.Observe(c.ctx, s.alarms))
}

func (h *Hub) putReport(c *call, in *api.FleetReport) (nothing, error) {
	in.Offline = false
	return nothing{}, h.takeReport(c, in, h.config.Now())
}

// importReport takes a report that a person has carried from a site.
func (h *Hub) importReport(c *call, in *api.SignedReport) (out api.FleetSite, err error) {
	s := c.site
	now := h.config.Now()
	signature := trust.Signature{Signature: in.Signature, Chain: in.Chain}
	if err := signature.Verify(api.ReportSignature, in.Statement(), s.root()); err != nil {
		return out, api.Invalid.Errorf("cannot accept report of site %s: %v", s.name, err)
	}
	chain, _ := certificate.ParseChain([]byte(in.Chain)) // it was verified
	if err := s.checkRetired(chain); err != nil {
		return out, err
	}
	var report api.FleetReport
	switch {
	case len(in.Report) > api.MaxReportBytes || json.Unmarshal(in.Report, &report) != nil:
		return out, api.Invalid.Errorf("cannot accept report of site %s: it is malformed or too large", s.name)
	case s.link != nil || !in.Time.After(s.LastSeen):
		return out, api.Conflict.Errorf("cannot accept report of site %s: the hub has a newer one", s.name)
	case in.Time.After(now.Add(time.Hour)):
		return out, api.Invalid.Errorf("cannot accept report of site %s: it is dated in the future", s.name)
	}
	if err := h.takeFromSite(c, s.id, in.Documents); err != nil {
		return out, err
	}
	if err := h.takeReport(c, &report, in.Time); err != nil {
		return out, err
	}
	h.unsaved[s] = true
	return h.show(s), h.db.Write(c.ctx, h.audit(c, "site/"+s.name, "report of "+in.Time.UTC().Format(time.RFC3339)))
}

// root returns the site's root certificate, which was validated with its admission.
func (s *site) root() *x509.Certificate {
	chain, _ := certificate.ParseChain([]byte(charter.Content[api.Admission](s.Admission).Root))
	return chain[0]
}
