package kubernetes

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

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
	ingressClass = "roost"
	ingressDir   = runDir + "/ingress"
	ingressUnit  = "ingress.service"
	ingressConf  = ingressDir + "/haproxy.cfg"
	ingressList  = ingressDir + "/certificates"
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
		ingresses, services, pairs := list[ingress]{}, list[backendService]{}, list[keyPair]{}
		if err := r.get(ctx, "/apis/networking.k8s.io/v1/ingresses", &ingresses); err != nil {
			return err
		}
		ours := slices.DeleteFunc(ingresses.Items, func(i ingress) bool { return i.class() != ingressClass })
		if len(ours) > 0 {
			if err := r.get(ctx, "/api/v1/services", &services); err != nil {
				return err
			}
			if err := r.get(ctx, "/api/v1/secrets?fieldSelector=type%3Dkubernetes.io%2Ftls", &pairs); err != nil {
				return err
			}
		}
		desired := routes(ours, services.Items, pairs.Items, frontend{ingressDir, b.ingressAddress, b.strictIngress})
		if err := b.writeRouting(ctx, desired); err != nil || !b.coordinates {
			return err
		}
		for _, i := range ours {
			if err := b.updateIngressStatus(ctx, r, &i, desired.refused[i.key()]); err != nil {
				b.Log.Warn("cannot update an ingress", "ingress", i.key(), "error", err)
			}
		}
		return nil
	})
}

// list is a list response of the API.
type list[T any] struct {
	Items []T `json:"items"`
}

// writeRouting writes changed files and reloads HAProxy. If HAProxy rejects them, it keeps the previous configuration,
// and the reload is retried.
func (b *reconciler) writeRouting(ctx context.Context, r routing) error {
	files := []component.File{
		{Path: ingressConf, Mode: 0o600, Text: r.config},
		{Path: ingressList, Mode: 0o600, Text: r.list},
	}
	for _, name := range sortedKeys(r.certs) {
		files = append(files, component.File{Path: ingressDir + "/" + name, Mode: 0o600, Text: r.certs[name]})
	}
	changed := false
	for _, f := range slices.Backward(files) { // write referenced files first
		if f.Written(b.Root) != nil {
			changed = true
		}
		if err := f.Write(b.Root); err != nil {
			return err
		}
	}
	entries, err := os.ReadDir(b.path(ingressDir))
	if err != nil {
		return err
	}
	for _, e := range entries {
		if _, wanted := r.certs[e.Name()]; strings.HasSuffix(e.Name(), ".pem") && !wanted {
			if err := os.Remove(filepath.Join(b.path(ingressDir), e.Name())); err != nil &&
				!errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
	}
	state, err := b.Machine.UnitState(ctx, ingressUnit)
	if !changed || err != nil || state != "active" && state != "reloading" {
		return err // it reads them when it starts
	}
	if err := b.Machine.Reload(ctx, ingressUnit); err != nil {
		return errors.Join(err, os.Remove(b.path(ingressConf)))
	}
	return nil
}

// updateIngressStatus publishes the address of an Ingress, and reports parts that are not served.
func (b *reconciler) updateIngressStatus(ctx context.Context, r *apiClient, i *ingress, refused string) error {
	metadata := object{"name": i.Metadata.Name, "namespace": i.Metadata.Namespace}
	address := cmp.Or(b.ingressAddress, b.siteAddress(), b.address)
	if have := i.Status.Balancer.Ingress; len(have) != 1 || have[0].IP != address {
		status := object{"loadBalancer": object{"ingress": []any{object{"ip": address}}}}
		err := r.applyStatus(ctx, object{"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata,
			"status": status})
		if err != nil {
			return err
		}
	}
	return b.warn(ctx, r, warning{"networking.k8s.io/v1", "Ingress", i.Metadata.meta, "ingress", "NotRouted", refused})
}
