package control

import (
	"context"
	"time"

	"roost/appliance/component/kubernetes"
	"roost/appliance/linux/proxy"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// componentProxy forwards the components' ports on the virtual IPs while this controller is active.
type componentProxy struct {
	*proxy.Forwarder
	control   *Control
	image     []images.Component // components of the running release
	apiServer proxy.Check        // health check of Kubernetes; nil until a route needs it
	rotation  string             // state of the secrets from which its certificate is
}

// follow reconciles the routes with the site's records until ctx ends.
func (r *componentProxy) follow(ctx context.Context) error {
	kinds := []string{"siteconfig", "config", "host", "site", "placement"}
	r.control.store.Follow(ctx, kinds, time.Second, time.Minute, func(ctx context.Context) {
		if err := r.configure(ctx); err != nil && ctx.Err() == nil {
			r.control.config.Log.Warn("cannot determine where the site's components run", "error", err)
		}
	})
	return nil
}

func (r *componentProxy) configure(ctx context.Context) error {
	checksAPI := false
	rotation := ""
	routes := func(tx *store.Tx) error {
		site := proxy.Site{
			Host: r.control.config.hostID(), Placement: store.Placement(tx), Image: r.image, APIServer: r.apiServer,
			Config: func(host string) *spec.Config { return store.Configs().Peek(tx, host) },
		}
		if own := site.Config(site.Host); own != nil {
			site.Addresses = own.SiteAddresses
		}
		r.Configure(site.Routes())
		checksAPI = len(site.Placement.Servers) > 1
		rotation = site.Placement.Secrets.Rotation.ID + string(site.Placement.Secrets.Rotation.Stage)
		return nil
	}
	err := r.control.store.View(ctx, routes)
	if err != nil || !checksAPI || r.apiServer != nil && r.rotation == rotation {
		return err
	}
	secrets, err := r.control.components.Secrets(ctx, "kubernetes")
	if err != nil {
		return err
	}
	r.apiServer, err = kubernetes.Readiness(secrets, time.Now())
	if err != nil {
		return err
	}
	r.rotation = rotation
	return r.control.store.View(ctx, routes)
}
