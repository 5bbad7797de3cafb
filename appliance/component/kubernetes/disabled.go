package kubernetes

import (
	"context"
	"errors"
	"net/http"
	"slices"

	"roost/appliance/component/kubernetes/kube"
)

// This file removes what an add-on leaves behind when kubernetes.disable switches it off. Its replacement may use the
// same names, so only Roost's own objects and fields are removed.

// managed is an object with the record of its writers.
type managed struct {
	Metadata struct {
		kube.Meta
		Fields []struct{ Manager, Subresource string } `json:"managedFields"`
	} `json:"metadata"`
}

// byRoost reports whether Roost has applied fields of an object, or of one of its subresources.
func (m *managed) byRoost(subresource string) bool {
	return slices.Contains(m.Metadata.Fields, struct{ Manager, Subresource string }{"roost", subresource})
}

// disabledPaths returns the API paths of the objects of disabled add-ons.
func disabledPaths(a addonValues) (paths []string, err error) {
	wanted, err := addons(a)
	if err != nil {
		return nil, err
	}
	a.disabled = nil
	a.ingress = true
	all, err := addons(a)
	for _, o := range all {
		path, _ := kube.PathOf(o) // applying it reports the error
		if !slices.ContainsFunc(wanted, func(w kube.Object) bool { other, _ := kube.PathOf(w); return other == path }) {
			paths = append(paths, path)
		}
	}
	return paths, err
}

// removeDisabled deletes the objects of disabled add-ons.
func (r *reconciler) removeDisabled(ctx context.Context, client *kube.Client) error {
	if len(r.spec.Disable) == 0 && r.ingress == r.hasHAProxy() { // the ingress also goes with its pool
		return nil
	}
	paths, err := disabledPaths(addonValues{disabled: r.spec.Disable, ingress: r.ingress || !r.hasHAProxy()})
	for _, path := range paths {
		have := &managed{}
		failed := client.Get(ctx, path, have)
		if failed == nil && have.byRoost("") {
			r.Log.Info("deleting an object of a disabled add-on", "path", path)
			failed = client.Do(ctx, http.MethodDelete, path, "", nil, nil)
		}
		if err = errors.Join(err, kube.IgnoreNotFound(failed)); kube.IsUnavailable(err) {
			break
		}
	}
	return err
}

// releaseServices withdraws the addresses and conditions that Roost's load balancer has given to services.
func (r *reconciler) releaseServices(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		services := kube.List[managed]{}
		err := client.Get(ctx, "/api/v1/services", &services)
		for _, s := range services.Items {
			if s.byRoost("status") {
				err = errors.Join(err,
					kube.IgnoreNotFound(client.ApplyStatus(ctx, kube.Object{"apiVersion": "v1", "kind": "Service",
						"metadata": kube.Object{"name": s.Metadata.Name, "namespace": s.Metadata.Namespace}})))
			}
		}
		return err
	})
}
