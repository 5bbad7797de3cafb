package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/spec"
	"roost/images"
)

// HAProxy runs on each server whose release has the component kubernetes-ingress, on ports 80 and 443 of the host.
// With kubernetes-ingress-pool instead, it serves those ports at the first address of the load balancers' pool.
// Only controllers may read the certificates of all namespaces.

const (
	ingressPart  = "kubernetes-ingress" // component of the release
	poolPart     = api.PoolIngress
	ingressClass = "roost" // ingress class that Roost serves
	ingressDir   = runDir + "/ingress"
	ingressUnit  = "ingress.service" // HAProxy's unit
	ingressConf  = ingressDir + "/" + ingressConfFile
)

func (h *Host) hasHAProxy() bool { return h.hasPart(ingressPart) || h.hasPart(poolPart) }

func (h *Host) hasPart(name string) bool {
	return slices.ContainsFunc(h.Image, func(part images.Component) bool { return part.Name == name })
}

// hasIngress reports whether the servers run HAProxy. k may be nil.
func (h *Host) hasIngress(k *spec.Kubernetes) bool {
	return !k.Disables(spec.AddonIngress) && (h.hasPart(ingressPart) || h.hasPart(poolPart) && k.Pool() != nil)
}

// haproxy returns HAProxy's unit. The master process reads the configuration and keys at every reload; the workers
// that serve clients are unprivileged.
func (p plan) haproxy() component.Unit {
	confined := slices.DeleteFunc(confinement(), func(line string) bool {
		return strings.HasPrefix(line, "DynamicUser=") || strings.HasPrefix(line, "CapabilityBoundingSet=")
	})
	const program = "/usr/sbin/haproxy -Ws -f /" + ingressConf
	return component.Unit{
		Name: ingressUnit, Description: "Ingress of Kubernetes",
		// At a shutdown the site's address moves to another controller first.
		Head:    []string{"After=network.target", "Before=roost-control.service", "StartLimitIntervalSec=0"},
		Program: strings.Fields(program),
		Lines: append(append([]string{
			"Type=notify", "KillMode=mixed", "SuccessExitStatus=143",
			"ExecReload=" + program + " -c -q", "ExecReload=/bin/kill -USR2 $MAINPID",
			"CapabilityBoundingSet=CAP_NET_BIND_SERVICE CAP_SETUID CAP_SETGID CAP_KILL",
		}, restartLines()...), confined...),
	}
}

// syncIngresses renders HAProxy's files from Ingress objects. Like [reconciler.signRequests], it acts in the step's
// check.
func (b *reconciler) syncIngresses(ctx context.Context) error {
	return b.withClient(certRoost, func(r *apiClient) error {
		controller := ingressController{
			API: r, Root: b.Root, Machine: b.Machine, Coordinates: b.coordinates, Now: b.Now, Log: b.Log,
			Frontend: frontend{dir: ingressDir, address: b.ingressAddress, strict: b.strictIngress},
			Address:  cmp.Or(b.ingressAddress, b.siteAddress(), b.address),
		}
		return controller.sync(ctx)
	})
}

// Names of the files in [frontend.dir], beside the certificates.
const (
	ingressConfFile = "haproxy.cfg"
	ingressListFile = "certificates"
)

// ingressMachine is the host that runs [ingressUnit].
type ingressMachine interface {
	UnitState(ctx context.Context, unit string) (string, error)
	Reload(ctx context.Context, unit string) error // the unit must be running
}

// ingressController configures the HAProxy of one server.
type ingressController struct {
	API         *apiClient // authorized to read the TLS secrets of all namespaces
	Root        string     // root directory; / outside of tests
	Machine     ingressMachine
	Frontend    frontend
	Coordinates bool   // this server writes the status and the events of Ingress objects
	Address     string // address in their status
	Now         func() time.Time
	Log         *slog.Logger
}

func (c *ingressController) path(name string) string { return filepath.Join("/", c.Root, name) }

// sync runs one pass: it renders HAProxy's files from the Ingress objects of the class roost, and updates their status.
func (c *ingressController) sync(ctx context.Context) error {
	ingresses, services, pairs := list[ingress]{}, list[backendService]{}, list[keyPair]{}
	if err := c.API.get(ctx, "/apis/networking.k8s.io/v1/ingresses", &ingresses); err != nil {
		return err
	}
	ours := slices.DeleteFunc(ingresses.Items, func(i ingress) bool { return i.class() != ingressClass })
	if len(ours) > 0 {
		if err := c.API.get(ctx, "/api/v1/services", &services); err != nil {
			return err
		}
		if err := c.API.get(ctx, "/api/v1/secrets?fieldSelector=type%3Dkubernetes.io%2Ftls", &pairs); err != nil {
			return err
		}
	}
	desired := routes(ours, services.Items, pairs.Items, c.Frontend)
	if err := c.writeRouting(ctx, desired); err != nil || !c.Coordinates {
		return err
	}
	for _, i := range ours {
		if err := c.updateIngressStatus(ctx, &i, desired.refused[i.key()]); err != nil {
			c.Log.Warn("cannot update an ingress", "ingress", i.key(), "error", err)
		}
	}
	return nil
}

// list is a list response of the API.
type list[T any] struct {
	Items []T `json:"items"`
}

// writeRouting writes changed files and reloads HAProxy. If HAProxy rejects them, it keeps the previous configuration,
// and the reload is retried.
func (c *ingressController) writeRouting(ctx context.Context, r routing) error {
	dir := c.Frontend.dir
	config := dir + "/" + ingressConfFile
	files := []component.File{
		{Path: config, Mode: 0o600, Text: r.config},
		{Path: dir + "/" + ingressListFile, Mode: 0o600, Text: r.list},
	}
	for _, name := range slices.Sorted(maps.Keys(r.certs)) {
		files = append(files, component.File{Path: dir + "/" + name, Mode: 0o600, Text: r.certs[name]})
	}
	changed := false
	for _, f := range slices.Backward(files) { // write referenced files first
		if f.Written(c.Root) != nil {
			changed = true
		}
		if err := f.Write(c.Root); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(c.path(dir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, wanted := r.certs[e.Name()]; strings.HasSuffix(e.Name(), ".pem") && !wanted {
			if err := os.Remove(filepath.Join(c.path(dir), e.Name())); err != nil &&
				!errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	state, err := c.Machine.UnitState(ctx, ingressUnit)
	if !changed || err != nil || state != "active" && state != "reloading" {
		return err // it reads them when it starts
	}
	if err := c.Machine.Reload(ctx, ingressUnit); err != nil {
		return errors.Join(err, os.Remove(c.path(config)))
	}
	return nil
}

// updateIngressStatus publishes the address of an Ingress, and reports parts that are not served.
func (c *ingressController) updateIngressStatus(ctx context.Context, i *ingress, refused string) error {
	metadata := object{"name": i.Metadata.Name, "namespace": i.Metadata.Namespace}
	if have := i.Status.Balancer.Ingress; len(have) != 1 || have[0].IP != c.Address {
		status := object{"loadBalancer": object{"ingress": []any{object{"ip": c.Address}}}}
		err := c.API.applyStatus(ctx,
			object{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
				"status": status})
		if err != nil {
			return err
		}
	}
	return c.API.warn(ctx, warning{"networking.k8s.io/v1", "Ingress", i.Metadata.meta, "ingress", "NotRouted", refused},
		c.Now())
}
