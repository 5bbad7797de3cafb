package localvolume

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

// This file decides what happens to claims and volumes of the local driver. It follows the conventions of the upstream
// external-provisioner and external-resizer, which the scheduler, the controller manager and the kubelet rely on. A
// PersistentVolume gets a size only after its host has reported that size.

const (
	provisionerAnnotation  = "volume.kubernetes.io/storage-provisioner"
	selectedNodeAnnotation = "volume.kubernetes.io/selected-node"
	// ReclaimFinalizer keeps a deleted PersistentVolume until its data is deleted.
	ReclaimFinalizer = "external-provisioner.volume.kubernetes.io/finalizer"
	fsTypeParameter  = "csi.storage.k8s.io/fstype"
)

// state is the input of provisioning.
type state struct {
	nodes      []kubeNode
	classes    []storageClass
	claims     []Claim
	volumes    []PersistentVolume
	capacities []storageCapacity

	enabled bool // new volumes may be created
	ceph    bool // the cluster has Ceph's default class, or is about to
}

// apiWrite is a request that changes an object. A PATCH is a strategic merge patch.
type apiWrite struct {
	method, path string
	body         kube.Object
}

// claimWarning is an event of a claim.
type claimWarning struct {
	claim           *Claim
	reason, message string
}

// provisioning is the result of one pass.
type provisioning struct {
	*state
	orders   map[*kubeNode]Orders
	writes   []apiWrite
	warnings []claimWarning
	waiting  bool // the pass waits for the scheduler or for a host
}

// provision returns the next changes for a state.
func provision(s *state) *provisioning {
	p := &provisioning{state: s, orders: map[*kubeNode]Orders{}}
	for i := range s.nodes {
		p.orders[&s.nodes[i]] = Orders{}
	}
	claims := map[string]*Claim{}
	provisioned := map[string]bool{}
	for i := range s.claims {
		claims[s.claims[i].Metadata.UID] = &s.claims[i]
	}
	for i := range s.volumes {
		v := &s.volumes[i]
		provisioned[v.Metadata.Name] = true
		if v.Spec.CSI.Driver == local.Driver {
			p.maintain(v, claims[v.Spec.ClaimRef.UID])
		}
	}
	for i := range s.claims {
		if c := &s.claims[i]; c.Spec.VolumeName == "" && c.Metadata.Deleted.IsZero() && !provisioned[volumeNameOf(c)] {
			p.create(c)
		}
	}
	for i := range s.nodes {
		p.sendOrders(&s.nodes[i])
	}
	p.publishCapacity()
	p.maintainClass()
	return p
}

func volumeNameOf(c *Claim) string { return "pvc-" + c.Metadata.UID }

func mebibytes(size int64) string { return fmt.Sprintf("%dMi", size>>20) }

// patch changes an object, unless it has changed since it was read.
func (p *provisioning) patch(path string, m versionedMeta, change kube.Object) {
	metadata, _ := change["metadata"].(kube.Object)
	change["metadata"] = kube.Object{"resourceVersion": m.Version}
	maps.Copy(change["metadata"].(kube.Object), metadata)
	p.writes = append(p.writes, apiWrite{http.MethodPatch, path, change})
}

// annotate sets an annotation, or removes it if the value is nil.
func (p *provisioning) annotate(path string, m versionedMeta, key string, value any) {
	p.patch(path, m, kube.Object{"metadata": kube.Object{"annotations": kube.Object{key: value}}})
}

func (p *provisioning) warn(c *Claim, reason, format string, args ...any) {
	if c != nil {
		p.warnings = append(p.warnings, claimWarning{c, reason, fmt.Sprintf(format, args...)})
	}
}

func (p *provisioning) findNode(match func(*kubeNode) bool) *kubeNode {
	for i := range p.nodes {
		if match(&p.nodes[i]) {
			return &p.nodes[i]
		}
	}
	return nil
}

// sendOrders writes the orders of a node. The node was read first, so a coordinator with an older view of the claims
// than its successor's cannot overwrite them.
func (p *provisioning) sendOrders(n *kubeNode) {
	if _, current := n.report(); current && (n.orders() == nil || !maps.Equal(n.orders(), p.orders[n])) {
		text, _ := json.Marshal(p.orders[n]) // only numbers and booleans
		p.annotate(kube.NodePath(n.Metadata.Name), n.Metadata, ordersAnnotation, string(text))
	}
}

// create takes the next step for a claim without a volume.
func (p *provisioning) create(c *Claim) {
	i := slices.IndexFunc(p.classes, func(class storageClass) bool {
		return class.Metadata.Name == c.Spec.StorageClassName && class.Provisioner == local.Driver
	})
	if i < 0 {
		return
	}
	class := &p.classes[i]
	name := volumeNameOf(c)
	selected := c.Metadata.Annotations[selectedNodeAnnotation]
	if reason := p.unsupported(c, class); reason != "" {
		p.warn(c, "ProvisioningFailed", "%s", reason)
		return
	}
	p.waiting = true
	if selected == "" || c.Metadata.Annotations[provisionerAnnotation] != local.Driver {
		p.selectNode(c, class)
		return
	}
	n := cmp.Or(p.findNode(func(n *kubeNode) bool { return n.Metadata.Name == selected }), &kubeNode{})
	report, current := n.report()
	refusal := report.Refused[name]
	if !current {
		refusal = orderRefusal{c.size(), "it is not ready, or its release has no local volumes"}
	}
	if refusal.Size == c.size() {
		p.warn(c, "ProvisioningFailed", "node %s cannot provide the volume: %s", selected, refusal.Reason)
		p.annotate(c.path(), c.Metadata, selectedNodeAnnotation, nil) // the scheduler tries again
		return
	}
	p.orders[n][name] = Order{Size: c.size(), Create: true}
	if n.orders()[name].Create && report.Sizes[name] >= c.size() { // without the order, the host may discard it
		p.writes = append(p.writes, apiWrite{http.MethodPost, volumesPath, newPersistentVolume(c, class, n.host())})
	}
}

// unsupported returns why a claim cannot get a local volume, or "".
func (p *provisioning) unsupported(c *Claim, class *storageClass) string {
	for _, mode := range c.Spec.AccessModes {
		if mode != "ReadWriteOnce" && mode != "ReadWriteOncePod" {
			return "a local volume is on one node and cannot be " + mode + "; use ReadWriteOnce, NFS or CephFS"
		}
	}
	for _, key := range slices.Sorted(maps.Keys(class.Parameters)) {
		if value := class.Parameters[key]; key != fsTypeParameter || value != "ext4" {
			return fmt.Sprintf("local volumes do not support %s: %s; use a class without that parameter", key, value)
		}
	}
	switch {
	case !p.enabled:
		return "local volumes are off; remove localVolumes from kubernetes.disable, or use another class"
	case c.Spec.Selector != nil || c.Spec.DataSourceRef != nil || c.Spec.VolumeAttributesClassName != "":
		return "local volumes support no selector, dataSource or volumeAttributesClassName; create a claim without it"
	}
	return ""
}

// selectNode gives a claim of a class with immediate binding the node with the most room. For the others it only
// explains why the scheduler may find none.
func (p *provisioning) selectNode(c *Claim, class *storageClass) {
	var best *kubeNode
	var most int64
	for i := range p.nodes {
		n := &p.nodes[i]
		if report, ok := n.report(); ok && report.Available > most && class.allows(n) && !n.isTainted() {
			best = n
			most = report.Available
		}
	}
	if most < c.size() {
		p.warn(c, "ProvisioningFailed", "no schedulable node has room for %s, and the most is %s; "+
			"request less, or delete other claims", mebibytes(c.size()), mebibytes(most))
	} else if class.VolumeBindingMode == "Immediate" && c.Metadata.Annotations[provisionerAnnotation] == local.Driver {
		p.annotate(c.path(), c.Metadata, selectedNodeAnnotation, best.Metadata.Name)
	}
}

func newPersistentVolume(c *Claim, class *storageClass, host string) kube.Object {
	source := kube.Object{"driver": local.Driver, "volumeHandle": volumeNameOf(c)}
	if c.Spec.VolumeMode != "Block" {
		source["fsType"] = "ext4"
	}
	return kube.Object{
		"apiVersion": "v1", "kind": "PersistentVolume",
		"metadata": kube.Object{
			"name": volumeNameOf(c), "finalizers": []string{ReclaimFinalizer},
			"annotations": kube.Object{"pv.kubernetes.io/provisioned-by": local.Driver},
		},
		"spec": kube.Object{
			"capacity": kube.Object{"storage": mebibytes(c.size())}, "csi": source,
			"accessModes": c.Spec.AccessModes, "volumeMode": c.Spec.VolumeMode,
			"storageClassName": class.Metadata.Name, "mountOptions": class.MountOptions,
			"persistentVolumeReclaimPolicy": class.ReclaimPolicy,
			"claimRef": kube.Object{
				"apiVersion": "v1", "kind": "PersistentVolumeClaim",
				"namespace": c.Metadata.Namespace, "name": c.Metadata.Name, "uid": c.Metadata.UID,
			},
			"nodeAffinity": AffinityTo(host),
		},
	}
}

// maintain takes the next step for a volume. Its claim may be nil.
func (p *provisioning) maintain(v *PersistentVolume, c *Claim) {
	n := p.findNode(func(n *kubeNode) bool { return n.host() == v.Host() && v.Host() != "" })
	// The policy applies only to a volume that a claim has released. One without a claim may hold data to recover.
	deletes := v.Spec.PersistentVolumeReclaimPolicy == "Delete" && v.Spec.ClaimRef.UID != ""
	if deletes && c == nil && v.Status.Phase == "Released" {
		p.reclaim(v, n)
		return
	}
	if !deletes && !v.Metadata.Deleted.IsZero() {
		p.removeFinalizer(v)
	}
	const lost = "; run roost backup restore --all, or delete the claim and its pod to get an empty volume"
	if n == nil {
		p.warn(c, "VolumeLost", "the volume was on host %s, which has left the cluster"+lost, v.Host())
		return
	}
	name := v.Spec.CSI.VolumeHandle
	size := v.Spec.Capacity.Bytes()
	want := size
	if c != nil && c.Status.Phase == "Bound" && c.Spec.Resources.Requests.Bytes() > size {
		want = c.size()
	}
	p.orders[n][name] = Order{Size: want}
	switch report, current := n.report(); {
	case !current:
	case report.Sizes[name] == 0:
		p.warn(c, "VolumeLost", "node %s no longer has the volume"+lost, n.Metadata.Name)
	case want == size:
		p.requestNodeExpansion(c, v.Spec.Capacity)
	case report.Sizes[name] >= want:
		// The claim is first, or a client could take the larger volume for the end of the resize.
		p.requestNodeExpansion(c, kube.StorageAmount{Storage: mebibytes(want)})
		p.patch(v.path(), v.Metadata,
			kube.Object{"spec": kube.Object{"capacity": kube.Object{"storage": mebibytes(want)}}})
	case report.Refused[name].Size == want:
		p.warn(c, "VolumeResizeFailed", "node %s cannot grow the volume: %s; request less, or delete other claims",
			n.Metadata.Name, report.Refused[name].Reason)
	default:
		p.waiting = true
	}
}

// requestNodeExpansion makes the kubelet grow the file system of a volume that is larger than its claim's status.
func (p *provisioning) requestNodeExpansion(c *Claim, size kube.StorageAmount) {
	if c == nil || c.Status.Phase != "Bound" || c.Status.AllocatedResourceStatuses.Storage == "NodeResizeInProgress" ||
		max(c.Status.Capacity.Bytes(), c.Status.AllocatedResources.Bytes()) >= size.Bytes() {
		return
	}
	p.patch(c.path()+"/status", c.Metadata, kube.Object{"status": kube.Object{
		"allocatedResources":        kube.Object{"storage": size.Storage},
		"allocatedResourceStatuses": kube.Object{"storage": "NodeResizePending"},
		"conditions": []kube.Object{{"type": "FileSystemResizePending", "status": "True",
			"message": "The kubelet grows the file system when a pod uses the volume."}},
	}})
}

// reclaim deletes the data of a volume, and then its object. n is nil if the host has left the cluster.
func (p *provisioning) reclaim(v *PersistentVolume, n *kubeNode) {
	if name := v.Spec.CSI.VolumeHandle; n != nil {
		if _, shared := p.orders[n][name]; !shared { // an admin can make a second object for a volume
			p.orders[n][name] = Order{Delete: true}
		}
		if report, current := n.report(); !current || report.Sizes[name] > 0 {
			p.waiting = p.waiting || current
			return
		}
	}
	if v.Metadata.Deleted.IsZero() {
		p.writes = append(p.writes, apiWrite{http.MethodDelete, v.path(), kube.Object{
			"apiVersion": "v1", "kind": "DeleteOptions", "preconditions": kube.Object{"uid": v.Metadata.UID},
		}})
	} else {
		p.removeFinalizer(v)
	}
}

func (p *provisioning) removeFinalizer(v *PersistentVolume) {
	if slices.Contains(v.Metadata.Finalizers, ReclaimFinalizer) {
		p.patch(v.path(), v.Metadata,
			kube.Object{"metadata": kube.Object{"$deleteFromPrimitiveList/finalizers": []string{ReclaimFinalizer}}})
	}
}
