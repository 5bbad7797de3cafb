package fleet

import (
	"context"
	"net/http"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/images/sleep"
)

// A charter that removes a URL is a trial, too: the site keeps the URL as a fallback until it has reached the hub
// without it. A server there still needs the hub key of the new charter.

const maxFormerURLs = 8

// keepURLs keeps the URLs of a replaced charter that the present one does not have. Above the limit it keeps the
// oldest, among which is the one that has worked.
func (r *Record) keepURLs(replaced, present []string) {
	var former []string
	for _, base := range slices.Concat(r.FormerURLs, replaced) {
		if !slices.Contains(present, base) && !slices.Contains(former, base) && len(former) < maxFormerURLs {
			former = append(former, base)
		}
	}
	r.FormerURLs = former
}

// urls returns all URLs at which the site looks for its hub.
func (r *Record) urls() []string {
	return slices.Concat(charter.Content[api.Charter](r.Documents.Charter).URLs, r.FormerURLs)
}

// dropFormerURLs forgets the former URLs as soon as one of the charter's works. It waits for the end of a trial,
// because the settings that an undo returns to may need a former one.
func (m *Manager) dropFormerURLs(ctx context.Context) {
	for sleep.For(ctx, max(m.config.Timing.Confirm, m.config.Timing.Retry)) {
		if r, err := m.load(ctx); err != nil || len(r.FormerURLs) == 0 {
			continue
		}
		tested, now, err := m.observe(ctx)
		if err != nil || len(tested.Path.onTrial(now.Active)) > 0 || tested.Configure.busy() {
			continue
		}
		tested.FormerURLs = nil
		if Probe(ctx, &tested.FleetMembership, m.config.Route()) != nil {
			continue
		}
		err = m.change(ctx, hub(), "confirm URLs of hub", func(r *Record) error {
			if charter.Same(r.Documents.Charter, tested.Documents.Charter) {
				r.FormerURLs = nil
			}
			return nil
		})
		m.warn(ctx, "cannot forget the former URLs of the hub", err)
	}
}

// ProbeURLs returns an error unless a new connection to one of the URLs reaches the hub of a fleet.
func ProbeURLs(ctx context.Context, f *charter.Fleet, route link.Route, urls ...string) error {
	config := f.Link(route, nil)
	config.URLs = urls
	client := link.NewClient(config)
	defer client.Close()
	ctx, cancel := context.WithTimeout(ctx, link.Timeout*time.Duration(len(urls)))
	defer cancel()
	return client.Do(ctx, http.MethodGet, "/charter", nil, nil)
}
