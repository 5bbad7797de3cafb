package daemon

import (
	"context"
	"net"
	"path/filepath"
	"time"

	"roost/appliance/client"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/registry"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// registryRelay creates the relay's key, and returns the loop that connects containerd to the site's registry. The
// relay has a connection of its own, so that layers do not delay the host's reports. While it cannot listen,
// containerd pulls from the upstream registries.
func (d *daemon) registryRelay(id *trust.Identity, sibling *client.Client) (func(context.Context) error, error) {
	site, err := host.Connect(id, d.identity, func(c *client.Config) { c.Sibling = sibling })
	if err != nil {
		return nil, err
	}
	key := filepath.Join("/", d.root, kubernetes.RelayKeyFile)
	relay, err := registry.NewRelay(key, site.URL(), site.MultiplexedTransport(), d.log)
	if err != nil {
		return nil, err
	}
	return func(ctx context.Context) error {
		defer site.Close()
		for {
			listener, err := net.Listen("tcp", kubernetes.RelayAddress)
			if err == nil {
				err = relay.Serve(ctx, listener)
			}
			if err != nil {
				d.log.Warn("this host cannot use the site's registry; retrying", "error", err)
			}
			if !sleep.For(ctx, time.Minute) {
				return nil
			}
		}
	}, nil
}
