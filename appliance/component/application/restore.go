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

// A claim cannot change its volume, so a restore deletes it and creates one of the same name from the snapshot. The
// record has the new claims before the first deletion, and the new ones name the claims that they have replaced.

const replacesAnnotation = "roost.local/replaces" // UID of the former claim

func (k *kubernetes) planRestore(
	ctx context.Context, t target, from *snapshot, security string,
) (plan *restore, err error) {
	err = k.in(ctx, t, func(s space) error {
		if err := k.checkNamespace(ctx, s, security); err != nil {
			return err
		}
		claims, workloads, err := s.claims(ctx)
		if err != nil {
			return err
		}
		planned := &restore{ID: from.ID, Claims: map[string]kube.Object{}, Replicas: map[string]int{}}
		for _, name := range from.Claims {
			i := slices.IndexFunc(claims, func(c claim) bool { return c.Metadata.Name == name })
			if i < 0 {
				return refuse("the application no longer has the claim %s", name)
			}
			if err := s.checkSnapshot(ctx, name, from.ID); err != nil {
				return err
			}
			planned.Claims[name] = s.replacementOf(&claims[i], from.ID)
		}
		for _, w := range workloads {
			if w.kind != "DaemonSet" {
				planned.Replicas[w.path] = w.Spec.Replicas
			}
		}
		plan = planned
		return nil
	})
	return plan, err
}

// replacementOf returns a claim with the same settings and the data of a snapshot.
func (s space) replacementOf(c *claim, id string) kube.Object {
	annotations := map[string]string{}
	for key, value := range c.Metadata.Annotations {
		if domain, _, _ := strings.Cut(key, "/"); !strings.HasSuffix(domain, ".kubernetes.io") { // not of its binding
			annotations[key] = value
		}
	}
	annotations[replacesAnnotation] = c.Metadata.UID
	settings := kube.Object{"dataSource": kube.Object{
		"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": s.snapshotName(c.Metadata.Name, id),
	}}
	for _, field := range []string{"accessModes", "resources", "storageClassName", "volumeMode"} {
		settings[field] = c.Spec[field]
	}
	return kube.Object{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": settings, "metadata": kube.Object{
		"name": c.Metadata.Name, "namespace": s.namespace(), "labels": c.Metadata.Labels, "annotations": annotations,
	}}
}

// restore fails until all claims are replaced. The application is stopped meanwhile. After a refusal, it
// runs again, and a claim whose snapshot is gone has its former data.
func (k *kubernetes) restore(ctx context.Context, t target, plan *restore) error {
	return k.in(ctx, t, func(s space) error {
		var waiting, refused error
		for _, name := range slices.Sorted(maps.Keys(plan.Claims)) {
			if err := s.replace(ctx, name, plan); isFinal(err) {
				refused = err
			} else {
				waiting = cmp.Or(waiting, err)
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
	body, _ := json.Marshal(plan.Claims[name]) // it was decoded from JSON
	var want, have claim
	_ = json.Unmarshal(body, &want)
	path := kube.ClaimPath(s.namespace(), name)
	switch err := s.Get(ctx, path, &have); {
	case errors.Is(err, kube.ErrNotFound):
		return s.Do(ctx, http.MethodPost, s.path("", "persistentvolumeclaims"), "application/json", body, nil)
	case err != nil || have.Metadata.Annotations[replacesAnnotation] == want.Metadata.Annotations[replacesAnnotation]:
		return err
	}
	if err := s.checkSnapshot(ctx, name, plan.ID); err != nil {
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
