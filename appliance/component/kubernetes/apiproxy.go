package kubernetes

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/linux/proxy"
	"roost/images/sleep"
)

// The proxy to the API servers is a unit of its own, so that the kubelet keeps its connections while the daemon
// restarts or hangs. It rereads its routes, so a change of the placement restarts nothing.
const (
	proxyUnit     = "kube-api-proxy.service"
	proxyRoutes   = runDir + "/api-proxy.json"
	proxyInterval = time.Second // pause between reads of the routes
)

// apiProxy returns the proxy's unit. It shares the API server's dynamic user, which the kernel requires for sharing its
// port. At a shutdown it stops after the site's address has moved.
func apiProxy() component.Unit {
	return component.Unit{
		Name: proxyUnit, Description: "Proxy to the Kubernetes API servers",
		Head:        []string{"After=network.target", "Before=roost-control.service", "StartLimitIntervalSec=0"},
		Program:     []string{"/usr/bin/roostd", "proxy", "/" + proxyRoutes},
		Credentials: credentials(append([]string{clusterCA + ".crt"}, pair(certProxy)...)...),
		Lines: slices.Concat(restartLines(), []string{"OOMScoreAdjust=-999", "User=kube-apiserver"},
			confinement()),
	}
}

// proxyRoutes returns the route for this host's clients. A server also has a standby route at the site's
// addresses, which reach it only while it is the active controller.
func (p plan) proxyRoutes() []proxy.Route {
	var others []string
	for _, in := range p.placement.Servers {
		if in.Host != p.host && in.State != api.Leaving {
			others = append(others, net.JoinHostPort(in.Address, strconv.Itoa(apiPort)))
		}
	}
	if len(others) > 1 { // spread the nodes over the servers
		first := crc32.ChecksumIEEE([]byte(p.node)) % uint32(len(others))
		others = slices.Concat(others[first:], others[:first])
	}
	loopback := netip.MustParseAddr("127.0.0.1")
	routes := []proxy.Route{{From: netip.AddrPortFrom(loopback, proxyPort), To: others}}
	if !p.placement.Servers.Has(p.host) {
		return routes
	}
	routes[0].To = slices.Insert(others, 0, netip.AddrPortFrom(loopback, apiPort).String())
	for _, text := range p.siteAddresses {
		if address, err := netip.ParseAddr(text); err == nil && len(others) > 0 {
			routes = append(routes,
				proxy.Route{From: netip.AddrPortFrom(address, apiPort), To: routes[0].To, Standby: true})
		}
	}
	return routes
}

// writeProxyRoutes acts in the step's check, because a new server must not make the component unready.
func (r *reconciler) writeProxyRoutes(context.Context) error {
	text, err := json.Marshal(r.proxyRoutes())
	if err != nil {
		return err
	}
	return component.File{Path: proxyRoutes, Mode: 0o644, Text: string(text) + "\n"}.Write(r.Root)
}

// RunProxy serves the routes in a file until ctx ends. keys is the directory of the unit's credentials. If the file
// becomes unreadable, the last routes stay in effect.
func RunProxy(ctx context.Context, path, keys string, log *slog.Logger) error {
	cert, err := tls.LoadX509KeyPair(filepath.Join(keys, certProxy+".crt"), filepath.Join(keys, certProxy+".key"))
	if err != nil {
		return fmt.Errorf("cannot read the proxy's certificate: %w", err)
	}
	authority, err := os.ReadFile(filepath.Join(keys, clusterCA+".crt"))
	if err != nil {
		return fmt.Errorf("cannot read the cluster's CA: %w", err)
	}
	forwarder := proxy.New(log)
	check := readiness(authority, cert)
	var following sync.WaitGroup
	defer following.Wait()
	following.Go(func() {
		for failed := false; ctx.Err() == nil; sleep.Aligned(ctx, proxyInterval) {
			routes, err := readRoutes(path, check)
			if err == nil {
				forwarder.Configure(routes)
			} else if !failed {
				log.Warn("cannot read the list of API servers", "error", err)
			}
			failed = err != nil
		}
	})
	return forwarder.Run(ctx)
}

func readRoutes(path string, check proxy.Check) (routes []proxy.Route, err error) {
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &routes)
	}
	for i := range routes {
		routes[i].Check = check
	}
	return routes, err
}

// readiness returns the health check of API servers, which answer only authenticated clients.
func readiness(authority []byte, cert tls.Certificate) proxy.Check {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	return proxy.Responds(&tls.Config{
		MinVersion: tls.VersionTLS12, RootCAs: roots, ServerName: "kubernetes", Certificates: []tls.Certificate{cert},
	}, "/readyz", "")
}

// Readiness returns the health check of API servers for the site's control plane. Its user has no permissions.
func Readiness(have component.Secrets, now time.Time) (proxy.Check, error) {
	cert, err := issueToSelf(have, clusterCA, subject{name: "roost:health"}, now)
	if err != nil {
		return nil, fmt.Errorf("cannot check the API servers of Kubernetes: %w", err)
	}
	return readiness(have[clusterCA+".crt"], cert), nil
}
