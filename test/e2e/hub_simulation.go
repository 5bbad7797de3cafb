package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
)

// Simulation is a number of simulated sites at the lab's hub.
type Simulation struct {
	Admin *hubclient.Client
	Sites []*hubtest.Site
}

// Simulate admits n sites of the group shops with the key of the lab's admin. They run until the end of the test.
func (s *Site) Simulate(ctx context.Context, n int, running api.ReleaseRef) (*Simulation, error) {
	s.T.Setenv("XDG_CONFIG_HOME", s.Path("config"))
	login, err := hubclient.Load()
	text, failed := os.ReadFile(s.Path("config", "roost", "operator.key"))
	if err := errors.Join(err, failed); err != nil {
		return nil, err
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return nil, err
	}
	route := link.Route{Dial: s.Dial}
	out := &Simulation{}
	out.Admin, _, err = hubclient.Connect(ctx, login, key, route)
	if err != nil {
		return nil, err
	}
	s.T.Cleanup(out.Stop)
	maker := &hubtest.Fleet{Admin: key, Charter: out.Admin.Fleet}
	maker.Timing.Poll = 15 * time.Second // leaves CPU time to the containers
	for i := range n {
		site, err := maker.NewSite(ctx, fmt.Sprint("shop-", i), "shops", running)
		if err != nil {
			return nil, err
		}
		documents := api.FleetDocuments{Admission: site.Admission}
		if err := out.Admin.Do(ctx, http.MethodPut, "/v1/documents", documents, nil); err != nil {
			return nil, err
		}
		out.Sites = append(out.Sites, site)
		site.Route = route
		site.Start()
		s.Progress(site.Name)
	}
	return out, nil
}

// Stop powers all sites off.
func (s *Simulation) Stop() {
	var stopping sync.WaitGroup
	for _, site := range s.Sites {
		stopping.Go(site.Stop)
	}
	stopping.Wait()
	s.Admin.Close()
}
