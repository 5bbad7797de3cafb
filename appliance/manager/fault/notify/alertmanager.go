package notify

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	alertInterval = time.Minute     // resend interval, as in Prometheus
	alertTTL      = 5 * time.Minute // an alert expires unless it is sent again within this time
	maxAlerts     = 500             // per request

	minSkew = 5 * time.Second // the smallest clock difference that the Date header can show reliably
)

// alert is an alert in Alertmanager's API v2. Its times are on the site's clock.
type alert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

// key identifies an alert as Alertmanager does: by all its labels.
func (a alert) key() string { return fmt.Sprintf("%q", a.Labels) }

// alertOf returns the alert of an active or cleared alarm.
func alertOf(a *api.Alarm, site string, now time.Time) alert {
	ends := now.Add(alertTTL)
	if a.State == api.Cleared {
		ends = earlier(a.Cleared, now)
	}
	return alert{
		Labels: map[string]string{
			"alertname": a.Kind, "severity": string(a.Severity), "site": site, "entity": a.Entity, "instance": a.Name,
		},
		Annotations: map[string]string{
			"summary": a.Title, "description": a.Text, "remedy": a.Remedy, "command": a.Next,
		},
		StartsAt: earlier(a.Raised, earlier(now, ends)).UTC(), EndsAt: ends.UTC(),
	}
}

// alerts returns the active alarms and those that cleared since the last successful send. Alertmanager expects the
// full set repeatedly, and does its own grouping and deduplication, which [delivery.next] does for other receivers.
func alerts(r *api.Receiver, m *siteState, site string, since time.Time) (out []alert) {
	p := plan{receiver: r, state: m}
	since = earlier(since, m.now).Add(-alertTTL)
	for _, a := range m.alarms {
		if (a.State == api.Active || a.State == api.Cleared && a.Cleared.After(since)) && p.visible(a) {
			out = append(out, alertOf(a, site, m.now))
		}
	}
	slices.SortFunc(out, func(a, b alert) int { return strings.Compare(a.key(), b.key()) })
	return out
}

// watchdog returns the alert that fires while the site is alive. It is not named Watchdog, because a route for that
// name would mistake it for the heartbeat of Prometheus.
func watchdog(site string, now time.Time) alert {
	return alert{
		Labels:      map[string]string{"alertname": "roost-heartbeat", "severity": "none", "site": site},
		Annotations: map[string]string{"summary": "Site " + site + " is alive"},
		StartsAt:    now.UTC(), EndsAt: now.Add(alertTTL).UTC(),
	}
}

// resolveMissing appends a resolved copy of each firing alert that is no longer in list, such as the alert for an
// alarm's previous severity. It also returns the alerts that are firing now.
func resolveMissing(list, firing []alert, now time.Time) (all, fire []alert) {
	listed := map[string]bool{}
	for _, a := range list {
		listed[a.key()] = true
		if a.EndsAt.After(now) {
			fire = append(fire, a)
		}
	}
	for _, a := range firing {
		if !listed[a.key()] {
			a.StartsAt = earlier(a.StartsAt, now)
			a.EndsAt = now.UTC()
			list = append(list, a)
		}
	}
	return list, fire
}

// testAlert returns an alert that tests a receiver and expires after a minute.
func testAlert(n *api.Notification) alert {
	return alert{
		Labels:      map[string]string{"alertname": "roost-test", "severity": string(api.Warning), "site": n.Site},
		Annotations: map[string]string{"summary": subject(n)}, StartsAt: n.Time, EndsAt: n.Time.Add(time.Minute),
	}
}

// alert sends alerts that were created at now. Alertmanager evaluates their times on its own clock, so they are
// shifted to that clock, which is read from the response to an empty request.
func (m *Manager) alert(ctx context.Context, r *api.Receiver, list []alert, now time.Time) error {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	got, err := m.callAlerts(ctx, r, http.MethodPost, "", []byte("[]"))
	if err != nil {
		return err
	}
	if date, err := http.ParseTime(got.header.Get("Date")); err == nil && date.Sub(now).Abs() >= minSkew {
		list = slices.Clone(list)
		for i, a := range list {
			list[i].StartsAt = date.Add(a.StartsAt.Sub(now))
			list[i].EndsAt = date.Add(a.EndsAt.Sub(now))
		}
	}
	for part := range slices.Chunk(list, maxAlerts) {
		body, err := json.Marshal(part)
		if err != nil {
			return err
		}
		if _, err := m.callAlerts(ctx, r, http.MethodPost, "", body); err != nil {
			return err
		}
	}
	return nil
}

// stillFiring returns the alerts in list that Alertmanager has not resolved.
func (m *Manager) stillFiring(ctx context.Context, r *api.Receiver, site string, list []alert) ([]alert, error) {
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	got, err := m.callAlerts(ctx, r, http.MethodGet, "?filter="+url.QueryEscape(fmt.Sprintf("site=%q", site)), nil)
	if err != nil {
		return nil, err
	}
	var firing []alert
	if json.Unmarshal(got.body, &firing) != nil {
		return nil, errors.New("its list of alerts is malformed")
	}
	return slices.DeleteFunc(list, func(a alert) bool {
		return !slices.ContainsFunc(firing, func(other alert) bool { return maps.Equal(a.Labels, other.Labels) })
	}), nil
}

func (m *Manager) callAlerts(
	ctx context.Context, r *api.Receiver, method, query string, body []byte,
) (*response, error) {
	header := http.Header{"Content-Type": {"application/json"}}
	authorize(header, r)
	target := *r
	target.URL = strings.TrimSuffix(r.URL, "/") + "/api/v2/alerts" + query
	return m.request(ctx, &target, method, header, body)
}
