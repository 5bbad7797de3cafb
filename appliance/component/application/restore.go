package application

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/component/kubernetes/kube"
)

// A claim cannot change its volume, so a restore deletes it and creates one of the same name. That begins only when
// every snapshot has been copied to a volume (copy.go), and the record has the new claims, which name those volumes.

// planRestore fails until all copies are complete. The application runs meanwhile, and a refusal changes nothing.
func (k *kubernetes) planRestore(
	ctx context.Context, t target, from *snapshot, security string,
) (plan *restore, err error) {
	err = k.in(ctx, t, func(s space) error {
		if err = k.checkNamespace(ctx, s, security); err == nil {
			plan, err = s.planRestore(ctx, from)
		}
		if isFinal(err) {
			return cmp.Or(s.deleteCopies(ctx, from.Claims, from.ID), err)
		}
		return err
	})
	return plan, err
}

func (s space) planRestore(ctx context.Context, from *snapshot) (*restore, error) {
	claims, workloads, err := s.claims(ctx)
	if err != nil {
		return nil, err
	}
	plan := &restore{ID: from.ID, Claims: map[string]kube.Object{}, Replicas: map[string]int{}}
	var waiting error
	for _, name := range from.Claims {
		i := slices.IndexFunc(claims, func(c claim) bool { return c.Metadata.Name == name })
		if i < 0 {
			return nil, refuse("the application no longer has the claim %s", name)
		}
		volume, err := s.copySnapshot(ctx, &claims[i], from.ID)
		if isFinal(err) {
			return nil, err
		}
		waiting = cmp.Or(waiting, err)
		plan.Claims[name] = s.replacementOf(&claims[i], volume)
	}
	if waiting != nil {
		return nil, waiting
	}
	for _, w := range workloads {
		if w.kind != "DaemonSet" {
			plan.Replicas[w.path] = w.Spec.Replicas
		}
	}
	return plan, nil
}

// replacementOf returns a claim with the same name and settings, and another volume.
func (s space) replacementOf(c *claim, volume string) kube.Object {
	annotations := maps.Clone(c.Metadata.Annotations)
	maps.DeleteFunc(annotations, func(key, _ string) bool { // those of its binding
		domain, _, _ := strings.Cut(key, "/")
		return strings.HasSuffix(domain, ".kubernetes.io")
	})
	return s.claimLike(c, kube.Object{"name": c.Metadata.Name, "labels": c.Metadata.Labels, "annotations": annotations},
		kube.Object{"volumeName": volume})
}

// claimLike completes the metadata and the spec of a new claim with the settings of an existing one.
func (s space) claimLike(c *claim, metadata, settings kube.Object) kube.Object {
	metadata["namespace"] = s.namespace()
	for _, field := range []string{"accessModes", "resources", "storageClassName", "volumeMode"} {
		settings[field] = c.Spec[field]
	}
	return kube.Object{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": metadata, "spec": settings}
}

func (s space) createClaim(ctx context.Context, c kube.Object) error {
	body, _ := json.Marshal(c) // it was decoded from JSON
	return s.Do(ctx, http.MethodPost, s.path("", "persistentvolumeclaims"), "application/json", body, nil)
}

// volumeOf returns the volume of the new claim with a name.
func (r *restore) volumeOf(name string) string {
	settings, _ := r.Claims[name]["spec"].(kube.Object)
	return fmt.Sprint(settings["volumeName"])
}

// restore fails until all claims are replaced. The application is stopped meanwhile. After a refusal, it runs again.
func (k *kubernetes) restore(ctx context.Context, t target, plan *restore) error {
	names := slices.Sorted(maps.Keys(plan.Claims))
	return k.in(ctx, t, func(s space) error {
		var refused, waiting error
		for _, name := range names {
			if err := s.reserveCopy(ctx, name, plan); isFinal(err) {
				refused = err
			} else if err != nil {
				return err
			}
		}
		if err := s.deleteCopies(ctx, names, plan.ID); err != nil {
			return err
		}
		for _, name := range names {
			if refused == nil {
				waiting = cmp.Or(waiting, s.replace(ctx, name, plan))
			}
		}
		if waiting != nil {
			return waiting
		}
		return cmp.Or(s.scale(ctx, plan.Replicas, 1), refused)
	})
}

// scale gives each workload a multiple of its replicas.
func (s space) scale(ctx context.Context, replicas map[string]int, factor int) error {
	for path, n := range replicas {
		err := s.MergePatch(ctx, path, kube.Object{"spec": kube.Object{"replicas": n * factor}})
		if err := kube.IgnoreNotFound(err); err != nil {
			return err
		}
	}
	return nil
}

// replace returns nil if a claim has been replaced.
func (s space) replace(ctx context.Context, name string, plan *restore) error {
	var have claim
	path := kube.ClaimPath(s.namespace(), name)
	switch err := s.Get(ctx, path, &have); {
	case errors.Is(err, kube.ErrNotFound):
		return s.createClaim(ctx, plan.Claims[name])
	case err != nil || have.Spec["volumeName"] == plan.volumeOf(name):
		return err
	}
	if err := s.scale(ctx, plan.Replicas, 0); err != nil {
		return err
	}
	if err := s.delete(ctx, path); err != nil {
		return err
	}
	if err := s.deleteUsers(ctx, name); err != nil {
		return err
	}
	return fmt.Errorf("the pods that use the claim %s have not ended yet", name)
}

// deleteUsers deletes the pods that keep a claim from being deleted, such as those of ended Jobs.
func (s space) deleteUsers(ctx context.Context, claim string) error {
	pods, err := list[kube.Pod](ctx, s, s.path("", "pods"))
	for _, p := range pods {
		for _, v := range p.Spec.Volumes {
			if err == nil && v.Claim != nil && v.Claim.Name == claim && p.Metadata.Deleted.IsZero() {
				err = s.delete(ctx, s.path("", "pods/"+p.Metadata.Name))
			}
		}
	}
	return err
}
