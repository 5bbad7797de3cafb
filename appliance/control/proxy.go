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

// reach has the site's components answer at its floating addresses while this controller is the active one.
type reach struct {
	*proxy.Forwarder
	control *Control
	image   []images.Component // of the running release
}

// follow keeps the routes as the site's records want them, until ctx ends.
func (r *reach) follow(ctx context.Context) error {
	r.control.store.Follow(ctx, []string{"siteconfig", "config", "host", "site"}, time.Second, time.Minute,
		func(ctx context.Context) {
			err := r.control.store.View(ctx, func(tx *store.Tx) error {
				r.Configure(r.wanted(tx))
				return nil
			})
			if err != nil && ctx.Err() == nil {
				r.control.config.Log.Warn("cannot see where the site's components are", "error", err)
			}
		})
	return nil
}

func (r *reach) wanted(tx *store.Tx) []proxy.Route {
	self := r.control.config.member()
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
	h := proxy.Backend{Config: store.Configs().Get(tx, hosts[at].ID), Address: first.Hostname(),
		Local: hosts[at].ID == self}
	if h.Config == nil {
		return nil
	}
	return h.Routes(own.SiteAddresses, r.image)
}
