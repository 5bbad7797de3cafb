package kubernetes

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"

	"roost/appliance/component/kubernetes/kube"
)

const (
	digestAnnotation = "roost/applied" // digest of the last applied manifest
	// revisionAnnotation identifies the add-ons of a release: on an object those that were applied, and on a node those
	// that its host would apply.
	revisionAnnotation = "roost/addons"
)

// addonRevision identifies the manifests and the CoreDNS image of the running release.
func (a *Agent) addonRevision() string {
	image, _ := a.container("coredns") // applying the add-ons reports a missing image
	sum := sha256.New()
	sum.Write([]byte(image))
	for _, name := range manifestNames() {
		text, _ := manifests.ReadFile(name) // embedded
		sum.Write(text)
	}
	return hex.EncodeToString(sum.Sum(nil)[:8])
}

func annotationsOf(o kube.Object) kube.Object {
	meta := o["metadata"].(kube.Object)
	if meta["annotations"] == nil {
		meta["annotations"] = kube.Object{}
	}
	return meta["annotations"].(kube.Object)
}

// objects returns the manifests of this cluster, each annotated with its revision and its digest.
func (r *reconciler) objects() ([]kube.Object, error) {
	image, err := r.container("coredns")
	if err != nil {
		return nil, err
	}
	list, err := addons(addonValues{
		dns: r.dns, domain: r.spec.Domain, coredns: image, upstream: r.upstream(),
		volumes: r.volumes, shared: r.shared, snapshots: r.snapshots, ingress: r.ingress,
		metrics:  r.read(proxyCA + ".crt"),
		kubelets: r.read(nodeCA + ".crt"), disabled: r.spec.Disable,
	})
	if err != nil {
		return nil, err
	}
	revision := r.addonRevision()
	for _, o := range list {
		annotationsOf(o)[revisionAnnotation] = revision
		text, err := json.Marshal(o)
		if err != nil {
			return nil, err
		}
		sum := sha256.Sum256(text)
		annotationsOf(o)[digestAnnotation] = hex.EncodeToString(sum[:8])
	}
	return list, nil
}

// outdatedAddons returns the objects to apply.
//
// During an update the coordinator may have either release. It leaves the objects of the other release alone while a
// ready server runs that, so they change only once: when the last server is updated, or rolled back.
func (r *reconciler) outdatedAddons(ctx context.Context, client *kube.Client) (outdated []kube.Object, err error) {
	list, err := r.objects()
	if err != nil {
		return nil, err
	}
	var others map[string]bool // read when first needed
	for _, o := range list {
		have, err := readInstalled(ctx, client, o)
		applied := have.Metadata.Annotations
		switch {
		case errors.Is(err, kube.ErrNotFound):
			outdated = append(outdated, o)
			continue
		case err != nil:
			return nil, err
		case applied[digestAnnotation] == annotationsOf(o)[digestAnnotation] || have.isForeign(o):
			continue
		case others == nil:
			others, err = r.otherRevisions(ctx, client)
			if err != nil {
				return nil, err
			}
		}
		if !others[applied[revisionAnnotation]] {
			outdated = append(outdated, o)
		}
	}
	return outdated, nil
}

// otherRevisions returns the revisions of the ready servers that differ from this host's.
func (r *reconciler) otherRevisions(ctx context.Context, client *kube.Client) (map[string]bool, error) {
	found := map[string]bool{}
	for _, in := range r.placement.Servers.Members() {
		if in.Host == r.host {
			continue
		}
		n := &node{}
		if err := client.Get(ctx, kube.NodePath(in.Name), n); err != nil && !errors.Is(err, kube.ErrNotFound) {
			return nil, err
		}
		if n.isReady() {
			found[n.Metadata.Annotations[revisionAnnotation]] = true
		}
	}
	delete(found, "")
	delete(found, r.addonRevision())
	return found, nil
}

// installed is an object of the add-ons as it is in the cluster.
type installed struct {
	Metadata struct {
		Annotations map[string]string `json:"annotations"`
		Writers     []kube.Writer     `json:"managedFields"`
	} `json:"metadata"`
}

func readInstalled(ctx context.Context, client *kube.Client, o kube.Object) (have installed, err error) {
	path, err := kube.PathOf(o)
	if err == nil {
		err = client.Get(ctx, path, &have)
	}
	return have, err
}

// isForeign reports whether an object belongs to software that a user installed, such as metrics-server or a snapshot
// controller. Such an object is left alone.
func (o *installed) isForeign(wanted kube.Object) bool {
	return wanted["kind"] == "APIService" && o.Metadata.Annotations[digestAnnotation] == "" ||
		wanted["kind"] == "CustomResourceDefinition" && o.isUsersCRD()
}

// hasPolicyAccess returns nil if the network policy enforcer may read the cluster. That is the only add-on that the
// kubelet waits for, and only a new cluster is without it.
func (r *reconciler) hasPolicyAccess(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		return cmp.Or(client.Get(ctx, rbacPath+"/clusterroles/"+userPolicy, nil),
			client.Get(ctx, rbacPath+"/clusterrolebindings/"+userPolicy, nil))
	})
}

// applyAddons reconciles the add-ons. An object that is refused does not hold up the others.
func (r *reconciler) applyAddons(ctx context.Context) error {
	return r.withClient(certRoost, func(client *kube.Client) error {
		list, err := r.outdatedAddons(ctx, client)
		for _, o := range list {
			failed := client.Apply(ctx, o)
			if o["kind"] == "VolumeSnapshotClass" { // its CRD is not served yet, or is a user's without this version
				failed = kube.IgnoreNotFound(failed)
			}
			if kube.IsUnavailable(failed) { // each further one may take until its timeout
				return failed
			}
			err = cmp.Or(err, failed)
		}
		return cmp.Or(err, r.removeDisabled(ctx, client))
	})
}
