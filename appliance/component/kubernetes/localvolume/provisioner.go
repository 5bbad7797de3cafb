package localvolume

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

// Provisioner provisions the local volumes of a cluster. Only the coordinator runs it.
type Provisioner struct {
	API      *kube.Client
	Enabled  bool                // new volumes may be created
	Ceph     bool                // the cluster has Ceph's default class, or is about to
	Throttle *component.Throttle // remembers the previous pass
	Now      func() time.Time
}

// Sync runs one pass of provisioning, and reports whether it has changed anything. While nothing is in
// progress and no claim, volume or class changes, it lists the nodes only once a minute.
func (l *Provisioner) Sync(ctx context.Context) (changed bool, err error) {
	const check = "local volumes"
	s := &state{enabled: l.Enabled, ceph: l.Ceph}
	if err := s.readStorage(ctx, l.API); err != nil {
		return false, err
	}
	waiting := false
	err = l.Throttle.Check(check, s.versions(), l.Now, func() error {
		// The nodes must be read before the claims (see sendOrders).
		if err := cmp.Or(listInto(ctx, l.API, "/api/v1/nodes", &s.nodes), s.readStorage(ctx, l.API),
			listInto(ctx, l.API, capacitiesPath+"?labelSelector="+url.QueryEscape(capacityLabel+"="+local.Driver),
				&s.capacities)); err != nil {
			return err
		}
		if err := ensureLocalDriver(ctx, l.API, s.enabled); err != nil {
			return err
		}
		p := provision(s)
		changed = len(p.writes) > 0
		waiting = p.waiting
		var errs []error
		for _, w := range p.writes {
			errs = append(errs, w.send(ctx, l.API))
		}
		for _, w := range p.warnings {
			errs = append(errs, w.record(ctx, l.API, l.Now()))
		}
		return errors.Join(errs...)
	})
	if changed || waiting {
		l.Throttle.Forget(check)
	}
	return changed && err == nil, err
}

func listInto[T any](ctx context.Context, client *kube.Client, path string, items *[]T) error {
	all := kube.List[T]{}
	err := client.Get(ctx, path, &all)
	*items = all.Items
	return err
}

// readStorage lists the claims before the volumes, so that the volume of each bound claim is listed.
func (s *state) readStorage(ctx context.Context, client *kube.Client) error {
	return cmp.Or(listInto(ctx, client, classesPath, &s.classes),
		listInto(ctx, client, "/api/v1/persistentvolumeclaims", &s.claims),
		listInto(ctx, client, volumesPath, &s.volumes))
}

// versions identifies the settings, and the results of readStorage.
func (s *state) versions() string {
	all := []string{fmt.Sprint(s.enabled, s.ceph)}
	for _, c := range s.classes {
		all = append(all, c.Metadata.Version)
	}
	for _, c := range s.claims {
		all = append(all, c.Metadata.Version)
	}
	for _, v := range s.volumes {
		all = append(all, v.Metadata.Version)
	}
	return strings.Join(all, " ")
}

// ensureLocalDriver creates the CSIDriver. It is never deleted, because existing volumes need it.
func ensureLocalDriver(ctx context.Context, client *kube.Client, enabled bool) error {
	err := client.Get(ctx, "/apis/storage.k8s.io/v1/csidrivers/"+local.Driver, nil)
	if !errors.Is(err, kube.ErrNotFound) || !enabled {
		return kube.IgnoreNotFound(err)
	}
	return client.Apply(ctx, kube.Object{
		"apiVersion": "storage.k8s.io/v1", "kind": "CSIDriver", "metadata": kube.Object{"name": local.Driver},
		"spec": kube.Object{"attachRequired": false, "storageCapacity": true, "fsGroupPolicy": "File"},
	})
}

// send sends a request. If the object has changed or is gone, the next pass decides again.
func (w apiWrite) send(ctx context.Context, client *kube.Client) (err error) {
	var body []byte
	if w.body != nil {
		body, err = json.Marshal(w.body)
		if err != nil {
			return err
		}
	}
	kind := "application/json"
	if w.method == http.MethodPatch {
		kind = "application/strategic-merge-patch+json"
	}
	err = client.Do(ctx, w.method, w.path, kind, body, nil)
	if kube.HasStatus(err, http.StatusConflict) {
		return nil
	}
	return kube.IgnoreNotFound(err)
}

// record creates the event, unless the claim has it.
func (w claimWarning) record(ctx context.Context, client *kube.Client, now time.Time) error {
	m := w.claim.Metadata
	at := now.UTC().Format(time.RFC3339)
	event := kube.Object{
		"apiVersion": "v1", "kind": "Event",
		"metadata": kube.Object{"name": m.UID + "." + strings.ToLower(w.reason), "namespace": m.Namespace},
		"involvedObject": kube.Object{
			"apiVersion": "v1", "kind": "PersistentVolumeClaim", "namespace": m.Namespace, "name": m.Name, "uid": m.UID,
		},
		"type": "Warning", "reason": w.reason, "message": w.message, "source": kube.Object{"component": local.Driver},
		"firstTimestamp": at, "lastTimestamp": at, "count": 1,
	}
	path, err := kube.PathOf(event)
	if err != nil {
		return err
	}
	if have := (struct{ Message string }{}); client.Get(ctx, path, &have) == nil && have.Message == w.message {
		return nil
	}
	return client.Apply(ctx, event)
}
