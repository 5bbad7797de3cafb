package fleet

import (
	"context"
	"errors"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
)

// LinkState asks the hub whether another controller of this site has a link to it. It returns nil if the site has no
// hub, or is an offline member. A standby controller may call it, because it opens no link itself.
func (m *Manager) LinkState(ctx context.Context) (*api.LinkState, error) {
	r, err := m.load(ctx)
	if errors.Is(err, errNoMembership) || err == nil && r.Offline {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	config, err := m.linkConfig(r)
	if err != nil {
		return nil, err
	}
	client := link.NewClient(config)
	defer client.Close()
	state := &api.LinkState{}
	return state, client.Do(ctx, http.MethodGet, "/v1/link/state", nil, state)
}
