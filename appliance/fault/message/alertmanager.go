package message

import (
	"context"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	alertsEvery = time.Minute     // as Prometheus does
	alertLife   = 5 * time.Minute // of an alert that is not sent again
	alertsAtMax = 500             // in one request
)

// alert is one in the form of Alertmanager's interface, version 2.
type alert struct {
	Labels      map[string]string `json:"labels"`
	Annotations map[string]string `json:"annotations"`
	StartsAt    time.Time         `json:"startsAt"`
	EndsAt      time.Time         `json:"endsAt"`
}

// alerts returns what stands, and what ended since the receiver took alerts last. Alertmanager wants to hear of it all
// again and again, and does itself what [delivery.next] does for others.
func alerts(r *api.Receiver, m *moment, site string, since time.Time) (out []alert) {
	p := plan{receiver: r, moment: m}
	for _, a := range m.alarms {
		ends := m.now.Add(alertLife)
		switch {
		case a.State == api.Ended && a.Cleared.After(since.Add(-alertLife)):
			ends = a.Cleared
		case a.State != api.Standing:
			continue
		}
		if !p.visible(a) {
			continue
		}
		out = append(out, alert{
			Labels: map[string]string{
				"alertname": a.Kind, "severity": string(a.Severity), "site": site, "entity": a.Entity,
				"instance": a.Name,
			},
			Annotations: map[string]string{
				"summary": a.Title, "description": a.Text, "remedy": a.Remedy, "command": a.Next,
			},
			StartsAt: a.Raised.UTC(), EndsAt: ends.UTC(),
		})
	}
	slices.SortFunc(out, func(a, b alert) int {
		return strings.Compare(a.Labels["alertname"]+a.Labels["entity"], b.Labels["alertname"]+b.Labels["entity"])
	})
	return out
}

// trial returns an alert that tests a receiver, and is over in a minute.
func trial(n *api.Notification) alert {
	return alert{
		Labels:      map[string]string{"alertname": "roost-test", "severity": string(api.Warning), "site": n.Site},
		Annotations: map[string]string{"summary": subject(n)}, StartsAt: n.Time, EndsAt: n.Time.Add(time.Minute),
	}
}

// alert sends alerts. One request has so many at most.
func (m *Manager) alert(ctx context.Context, r *api.Receiver, list []alert) error {
	if list == nil {
		list = []alert{}
	}
	header := http.Header{"Content-Type": {"application/json"}}
	authorize(header, r)
	target := *r
	target.URL = strings.TrimSuffix(r.URL, "/") + "/api/v2/alerts"
	for first := true; first || len(list) > 0; first = false {
		part := list[:min(len(list), alertsAtMax)]
		list = list[len(part):]
		body, err := json.Marshal(part)
		if err != nil {
			return err
		}
		if err := m.call(ctx, &target, http.MethodPost, header, body); err != nil {
			return err
		}
	}
	return nil
}
