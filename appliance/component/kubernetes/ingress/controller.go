package ingress

import (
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

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
)

const (
	class = "roost"           // ingress class that Roost serves
	Unit  = "ingress.service" // HAProxy's unit
)

// Names of the files in [Frontend.Dir], beside the certificates.
const (
	ConfigFile = "haproxy.cfg"
	listFile   = "certificates"
)

// Machine is the host that runs [Unit].
type Machine interface {
	UnitState(ctx context.Context, unit string) (string, error)
	Reload(ctx context.Context, unit string) error // the unit must be running
}

// Controller configures the HAProxy of one server.
type Controller struct {
	API         *kube.Client // authorized to read the TLS secrets of all namespaces
	Root        string       // root directory; / outside of tests
	Machine     Machine
	Frontend    Frontend
	Coordinates bool   // this server writes the status and the events of Ingress objects
	Address     string // address in their status
	Now         func() time.Time
	Log         *slog.Logger
}

func (c *Controller) path(name string) string { return filepath.Join("/", c.Root, name) }

// Sync runs one pass: it renders HAProxy's files from the Ingress objects of the class roost, and updates their status.
func (c *Controller) Sync(ctx context.Context) error {
	ingresses := kube.List[ingress]{}
	services := kube.List[backendService]{}
	pairs := kube.List[keyPair]{}
	if err := c.API.Get(ctx, "/apis/networking.k8s.io/v1/ingresses", &ingresses); err != nil {
		return err
	}
	ours := slices.DeleteFunc(ingresses.Items, func(i ingress) bool { return i.className() != class })
	if len(ours) > 0 {
		if err := c.API.Get(ctx, "/api/v1/services", &services); err != nil {
			return err
		}
		if err := c.API.Get(ctx, "/api/v1/secrets?fieldSelector=type%3Dkubernetes.io%2Ftls", &pairs); err != nil {
			return err
		}
	}
	desired := routes(ours, services.Items, pairs.Items, c.Frontend)
	if err := c.writeRouting(ctx, desired); err != nil || !c.Coordinates {
		return err
	}
	for _, i := range ours {
		if err := c.updateStatus(ctx, &i, desired.refused[i.key()]); err != nil {
			c.Log.Warn("cannot update an ingress", "ingress", i.key(), "error", err)
		}
	}
	return nil
}

// writeRouting writes changed files and reloads HAProxy. If HAProxy rejects them, it keeps the previous configuration,
// and the reload is retried.
func (c *Controller) writeRouting(ctx context.Context, r routing) error {
	dir := c.Frontend.Dir
	config := dir + "/" + ConfigFile
	files := []component.File{
		{Path: config, Mode: 0o600, Text: r.config},
		{Path: dir + "/" + listFile, Mode: 0o600, Text: r.list},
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
	state, err := c.Machine.UnitState(ctx, Unit)
	if !changed || err != nil || state != "active" && state != "reloading" {
		return err // it reads them when it starts
	}
	if err := c.Machine.Reload(ctx, Unit); err != nil {
		return errors.Join(err, os.Remove(c.path(config)))
	}
	return nil
}

// updateStatus publishes the address of an Ingress, and reports parts that are not served.
func (c *Controller) updateStatus(ctx context.Context, i *ingress, refused string) error {
	metadata := kube.Object{"name": i.Metadata.Name, "namespace": i.Metadata.Namespace}
	if have := i.Status.Balancer.Ingress; len(have) != 1 || have[0].IP != c.Address {
		status := kube.Object{"loadBalancer": kube.Object{"ingress": []any{kube.Object{"ip": c.Address}}}}
		err := c.API.ApplyStatus(ctx, kube.Object{
			"apiVersion": "networking.k8s.io/v1", "kind": "Ingress", "metadata": metadata, "status": status,
		})
		if err != nil {
			return err
		}
	}
	return c.API.Warn(ctx, kube.Warning{APIVersion: "networking.k8s.io/v1", Kind: "Ingress", Of: i.Metadata.Meta,
		Source: "ingress", Reason: "NotRouted", Message: refused}, c.Now())
}
