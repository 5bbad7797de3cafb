package fleet

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
)

// Report returns the site's report, within the limits of the link.
func (m *Manager) Report(ctx context.Context) ([]byte, error) {
	r, err := m.load(ctx)
	if err != nil {
		return nil, err
	}
	report, err := m.reportOf(ctx, r)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	report.Update = m.update.status(r.Update)
	report.Configure = m.order.status(r.Configure)
	m.mu.Unlock()
	return encodeReport(report)
}

// reportOf returns the report for the hub of a membership, without the progress of tasks.
func (m *Manager) reportOf(ctx context.Context, r *Record) (*api.FleetReport, error) {
	report, err := m.config.Observe(ctx)
	if err != nil {
		return nil, err
	}
	report.Retired, err = m.config.Records.Retired(ctx)
	if err != nil {
		return nil, err
	}
	report.SealingKey, err = m.sealingKey(ctx, r, len(report.Retired))
	if err != nil {
		return nil, err
	}
	report.SealedURLs = true
	applications, err := m.config.Applications(ctx)
	if err != nil {
		return nil, err
	}
	report.Applications = reportedApplications(applications, r.Configure)
	report.Alarms = slices.DeleteFunc(report.Alarms, func(a api.FleetAlarm) bool { return a.Kind == unreachable })
	report.Active = map[api.Severity]int{}
	for _, a := range report.Alarms {
		report.Active[a.Severity]++
	}
	slices.SortStableFunc(report.Alarms, func(a, b api.FleetAlarm) int { return b.Severity.Rank() - a.Severity.Rank() })
	report.Alarms = report.Alarms[:min(len(report.Alarms), api.MaxReportAlarms)]
	report.Hosts = report.Hosts[:min(len(report.Hosts), api.MaxReportHosts)]
	report.Allow = r.Allow
	report.HeartbeatSeconds = r.HeartbeatSeconds
	report.Offline = r.Offline
	report.Versions = r.Documents.Versions()
	if !r.Configure.busy() {
		report.Drift, err = m.drift(ctx, r.Documents.Order)
		m.warn(ctx, "cannot compare the configuration with its order", err)
	}
	return report, nil
}

// encodeReport omits the events of applications until a report fits, and then hosts.
func encodeReport(report *api.FleetReport) ([]byte, error) {
	for {
		text, err := json.Marshal(report)
		if err != nil || len(text) <= api.MaxReportBytes || len(report.Hosts) == 0 {
			return text, err
		}
		i := slices.IndexFunc(report.Applications, func(a api.FleetApplication) bool { return a.Events != nil })
		if i >= 0 {
			report.Applications[i].Events = nil
		} else {
			report.Hosts = report.Hosts[:len(report.Hosts)*9/10] // controllers come first
		}
	}
}

// sendReport sends the report unless it equals the one that was sent last, and returns it.
func (m *Manager) sendReport(ctx context.Context, s *session, last []byte) ([]byte, error) {
	text, err := m.Report(ctx)
	if err != nil || bytes.Equal(text, last) {
		return text, err
	}
	return text, s.Do(ctx, http.MethodPut, "/v1/link/report", json.RawMessage(text), nil)
}

// keepReporting sends each change of the report, and heartbeats. A heartbeat follows an observation, so a site that
// cannot read its own state becomes silent.
func (m *Manager) keepReporting(ctx context.Context, s *session, sent []byte, interval time.Duration) (err error) {
	for due := time.Now().Add(interval); m.report.wait(ctx, min(m.config.Timing.Poll, time.Until(due))); {
		sent, err = m.sendReport(ctx, s, sent)
		if endsSession(err) {
			return err
		}
		if time.Now().Before(due) {
			continue
		}
		if err := s.Do(ctx, http.MethodPost, "/v1/link/heartbeat", nil, nil); err != nil {
			return err
		}
		due = time.Now().Add(interval)
	}
	return nil
}

// watch keeps the site's record of its link and its alarms about the hub current, and its backups at the hub.
func (m *Manager) watch(ctx context.Context) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		m.keepBackups(ctx)
	}()
	defer func() { <-done }()
	var raised map[string]string // nil: not known
	for tick := newSignal(); tick.wait(ctx, m.config.Timing.Poll); {
		r, _, err := m.observe(ctx)
		if err != nil {
			m.warn(ctx, "cannot record the state of the link", err)
			continue
		}
		if problems := m.problems(r); raised == nil || !maps.Equal(problems, raised) {
			if err := m.config.Raise(ctx, problems); err != nil {
				m.warn(ctx, "cannot record alarms about the hub", err)
				continue
			}
			raised = problems
		}
	}
}

func (m *Manager) problems(r *Record) map[string]string {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := map[string]string{}
	if m.problem != nil { // the cause changes with each attempt, and Membership has it
		out[unreachable] = "the site cannot connect to its hub"
	}
	if m.session != nil && slices.Contains(r.FormerURLs, m.session.URL()) { // it has tried the charter's URLs first
		out[formerURL] = "the site reaches its hub only at " + m.session.URL()
	}
	if text := r.LastUndone.recent(); text != "" {
		out[undone] = text
	}
	if text := r.FailedMove.recent(); text != "" {
		out[moveFailed] = text
	}
	for _, err := range []error{m.refusal, m.update.refusal, m.order.refusal} {
		if err != nil {
			out[refused] = err.Error()
		}
	}
	return out
}
