package server

import (
	"context"
	"net"
	"net/http"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/manager/forwarding"
	"roost/appliance/rest"
	"roost/appliance/tunnel"
)

// TunnelRoutes returns the routes that carry TCP connections to targets at the site.
func TunnelRoutes(m *forwarding.Manager) Routes {
	// name is the path parameter that identifies the target.
	to := func(kind tunnel.Kind, path, name string, need access, id string) route {
		r := onStream(http.MethodPost, path, need, id, func(c *call, w http.ResponseWriter) error {
			return openTunnel(m, c, w, tunnel.Target{Kind: kind, Namespace: c.path("namespace"), Name: c.path(name)})
		})
		r.auditsErrors = true
		return r.audited(forwarding.Action(kind)).withoutBrowsers().reads("port", "check").
			consuming(rest.Bytes).producing(rest.Bytes)
	}
	return Routes{
		to(tunnel.VM, "/v1/vms/{vm}/tunnel", "vm", operator, "openTunnelToVM").orVMOperator(),
		// Kubernetes also checks the operator's permissions in the namespace.
		to(tunnel.Service, "/v1/kubernetes/services/{namespace}/{name}/tunnel", "name", operator,
			"openTunnelToService"),
		// The console and the virtual media of a BMC give control of its host.
		to(tunnel.BMC, "/v1/hosts/{host}/bmc/tunnel", "host", admin, "openTunnelToBMC"),
		// Readers have a user in OpenStack, which checks each request itself.
		to(tunnel.OpenStack, "/v1/openstack/tunnel", "", reader, "openTunnelToOpenStack"),
	}
}

func openTunnel(m *forwarding.Manager, c *call, w http.ResponseWriter, target tunnel.Target) (err error) {
	query := c.request.URL.Query()
	if query.Has("port") {
		target.Port, err = tunnel.ParsePort(query.Get("port"))
		if err != nil {
			return api.Invalid.Errorf("cannot open a tunnel: %v", err)
		}
	}
	request := forwarding.Request{By: c.by, Key: c.caller.Fingerprint, Target: target}
	if check, _ := strconv.ParseBool(query.Get("check")); check { // an invalid value means false
		address, err := m.Check(c.ctx, request)
		if err == nil {
			w.Header().Set(tunnel.AddressHeader, address)
		}
		return err
	}
	if c.request.ProtoMajor < 2 {
		return api.Invalid.Errorf("cannot open a tunnel: it needs HTTP/2; run roost site forward")
	}
	return m.Connect(c.ctx, request, func(ctx context.Context, conn *net.TCPConn) {
		w.Header().Set("Content-Type", rest.Bytes)
		w.Header().Set(tunnel.AddressHeader, conn.RemoteAddr().String())
		tunnel.Serve(ctx, w, c.request, conn)
	})
}

// withoutBrowsers refuses sessions of the console, and the requests of any web page that uses an operator's
// certificate.
func (r route) withoutBrowsers() route {
	r.noBrowsers = true
	return r
}

// isFromBrowser reports whether a session or a web page makes the call. A page cannot remove these headers.
func (c *call) isFromBrowser() bool {
	return c.session != nil || c.request.Header.Get("Origin") != "" || c.request.Header.Get("Sec-Fetch-Site") != ""
}
