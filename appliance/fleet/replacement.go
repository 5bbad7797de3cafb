package fleet

import (
	"context"
	"net/http"
	"slices"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/images"
)

// Retires reports whether an admin of the fleet has retired a controller's CA. r may be nil.
func (r *Record) Retires(authority images.Digest) bool {
	return r != nil && slices.Contains(r.Admission().Retired, authority)
}

// HasLinked reports whether the hub has accepted this controller since its start.
func (m *Manager) HasLinked() bool { return m.hasLinked.Load() }

// followAdmission takes a newer admission from a hub that refuses this controller. The refusal alone proves nothing.
func (m *Manager) followAdmission(ctx context.Context) error {
	r, err := m.load(ctx)
	if err != nil {
		return err
	}
	config, err := m.linkConfig(r)
	if err != nil {
		return err
	}
	hub := link.NewClient(config)
	defer hub.Close()
	var offered api.SignedDocument
	if err := hub.Do(ctx, http.MethodGet, "/v1/link/admission", nil, &offered); err != nil {
		return err
	}
	return m.acceptDocuments(ctx, api.FleetDocuments{Admission: &offered})
}
