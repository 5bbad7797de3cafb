package control

import (
	"context"
	"net/url"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/service/proxy"
	"roost/appliance/store"
	"roost/images"
)

// componentProxy forwards the components' ports on the virtual IPs while this controller is active.
type componentProxy struct {
	*proxy.Forwarder
	control *Control
	image   []images.Component // components of the running release
}

// follow reconciles the routes with the site's records until ctx ends.
func (r *componentProxy) follow(ctx context.Context) error {
	r.control.store.Follow(ctx, []string{"siteconfig", "config", "host", "site"}, time.Second, time.Minute,
		func(ctx context.Context) {
			err := r.control.store.View(ctx, func(tx *store.Tx) error {
				r.Configure(r.desiredRoutes(tx))
				return nil
			})
			if err != nil && ctx.Err() == nil {
				r.control.config.Log.Warn("cannot read which controller runs the site's components", "error", err)
			}
		})
	return nil
}

func (r *componentProxy) desiredRoutes(tx *store.Tx) []proxy.Route {
	self := r.control.config.hostID()
	site, own := store.Sites().Get(tx, "site"), store.Configs().Get(tx, self)
	if site == nil || len(site.Controllers) == 0 || own == nil || len(own.SiteAddresses) == 0 {
		return nil
	}
	hosts := store.Hosts().Scan(tx)
	at := slices.IndexFunc(hosts, (*api.Host).HoldsComponents)
	first, err := url.Parse(site.Controllers[0])
	if at < 0 || err != nil {
		return nil
	}
	backend := proxy.Backend{Config: store.Configs().Get(tx, hosts[at].ID), Address: first.Hostname(),
		Local: hosts[at].ID == self}
	if backend.Config == nil {
		return nil
	}
	return backend.Routes(own.SiteAddresses, r.image)
}
