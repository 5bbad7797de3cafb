package localvolume

import (
	"encoding/json"
	"fmt"
	"maps"
	"path"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

func decodeLocal[T any](t *testing.T, text string) (v T) {
	t.Helper()
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return v
}

// idleLocalState has a node with 1 GiB of room, the class and its capacity. It needs no change.
func idleLocalState(t *testing.T) *state {
	s := &state{enabled: true}
	s.nodes = decodeLocal[[]kubeNode](t, `[{"metadata":{"name":"one","labels":{"roost/host":"h1"},"annotations":{}},
		"status":{"conditions":[{"type":"Ready","status":"True"}],"nodeInfo":{"bootID":"b"}}}]`)
	s.setHost(`{}`, ``)
	s.classes = decodeLocal[[]storageClass](t, `[{"provisioner":"local.roost.local","reclaimPolicy":"Delete",
		"metadata":{"name":"roost-local","annotations":{"storageclass.kubernetes.io/is-default-class":"true"}}}]`)
	created, _ := json.Marshal(provision(s).writes[0].body)
	s.capacities = append(s.capacities, decodeLocal[storageCapacity](t, string(created)))
	return s
}

func (s *state) setHost(orders, report string) {
	s.nodes[0].Metadata.Annotations[ordersAnnotation] = orders
	s.nodes[0].Metadata.Annotations[reportAnnotation] = `{"boot":"b","available":1073741824` + report + `}`
}

// checkProvision compares the writes and warnings of a pass with one fragment for each.
func checkProvision(t *testing.T, s *state, want ...string) {
	t.Helper()
	p := provision(s)
	var got []string
	for _, w := range p.writes {
		body, _ := json.Marshal(w.body)
		got = append(got, fmt.Sprint(w.method, " ", path.Base(w.path), " ", strings.ReplaceAll(string(body), `\`, "")))
	}
	for _, w := range p.warnings {
		got = append(got, w.reason+": "+w.message)
	}
	ok := len(got) == len(want)
	for i := 0; ok && i < len(got); i++ {
		ok = strings.Contains(got[i], want[i])
	}
	if !ok {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func pendingLocalState(t *testing.T) (*state, *Claim) {
	s := idleLocalState(t)
	s.claims = decodeLocal[[]Claim](t, `[{"metadata":{"namespace":"n","name":"data","uid":"u","annotations":{
		"volume.kubernetes.io/selected-node":"one","volume.kubernetes.io/storage-provisioner":"local.roost.local"}},
		"spec":{"accessModes":["ReadWriteOnce"],"storageClassName":"roost-local",
		"resources":{"requests":{"storage":"100M"}}}}]`)
	return s, &s.claims[0]
}

const (
	createOrder = `{"pvc-u":{"size":100663296,"create":true}}`
	keepOrder   = `{"pvc-u":{"size":100663296}}`
	allocated   = `,"sizes":{"pvc-u":100663296}`
)

func boundLocalState(t *testing.T) (*state, *Claim, *PersistentVolume) {
	s, c := pendingLocalState(t)
	text, _ := json.Marshal(newPersistentVolume(c, &s.classes[0], "h1"))
	s.volumes = append(s.volumes, decodeLocal[PersistentVolume](t, string(text)))
	s.volumes[0].Status.Phase = "Bound"
	c.Status.Phase = "Bound"
	c.Spec.VolumeName = "pvc-u"
	c.Status.Capacity.Storage = "96Mi"
	s.setHost(keepOrder, allocated)
	return s, c, &s.volumes[0]
}

func TestLocalVolumeFollowsAllocation(t *testing.T) {
	s, _ := pendingLocalState(t)
	checkProvision(t, s, createOrder)
	s.setHost(createOrder, ``)
	checkProvision(t, s)
	s.setHost(`{}`, allocated) // left from an earlier attempt, and about to be discarded
	checkProvision(t, s, createOrder)
	s.setHost(createOrder, allocated)
	checkProvision(t, s, `{"key":"roost/host","operator":"In","values":["h1"]}`)
	s, _, _ = boundLocalState(t)
	checkProvision(t, s)
	s.setHost(createOrder, allocated)
	checkProvision(t, s, keepOrder)
}

func TestLocalClaimIsRescheduled(t *testing.T) {
	const reschedule = `"volume.kubernetes.io/selected-node":null`
	s, c := pendingLocalState(t)
	s.setHost(createOrder, `,"refused":{"pvc-u":{"size":100663296,"reason":"full"}}`)
	checkProvision(t, s, reschedule, `"roost/volume-orders":"{}"`, "cannot provide the volume: full")
	s.nodes[0].Status.NodeInfo.BootID = "after a rollback"
	checkProvision(t, s, reschedule, "DELETE roost-", "its release has no local volumes")
	c.Metadata.Annotations[selectedNodeAnnotation] = "gone"
	s.capacities = nil
	checkProvision(t, s, reschedule, "node gone cannot")
}

func TestLocalClaimWithoutNode(t *testing.T) {
	s, c := pendingLocalState(t)
	delete(c.Metadata.Annotations, selectedNodeAnnotation)
	checkProvision(t, s)
	s.classes[0].VolumeBindingMode = "Immediate"
	checkProvision(t, s, `"volume.kubernetes.io/selected-node":"one"`)
	c.Spec.Resources.Requests.Storage = "2Gi"
	checkProvision(t, s, "no schedulable node has room for 2048Mi, and the most is 1024Mi")
	s.nodes[0].Spec.Taints = []kube.Taint{{Key: "roost/witness", Effect: "NoSchedule"}}
	checkProvision(t, s, "the most is 0Mi")
}

func TestLocalClaimIsUnsupported(t *testing.T) {
	for want, change := range map[string]func(*state, *Claim){
		"cannot be ReadWriteMany": func(_ *state, c *Claim) { c.Spec.AccessModes[0] = "ReadWriteMany" },
		"dataSource":              func(_ *state, c *Claim) { c.Spec.DataSourceRef = kube.Object{} },
		"fstype: xfs": func(s *state, _ *Claim) {
			s.classes[0].Parameters = map[string]string{fsTypeParameter: "xfs"}
		},
	} {
		s, c := pendingLocalState(t)
		change(s, c)
		checkProvision(t, s, want)
	}
}

func TestLocalVolumeGrows(t *testing.T) {
	const order = `{"pvc-u":{"size":209715200}}`
	s, c, v := boundLocalState(t)
	c.Spec.Resources.Requests.Storage = "200Mi"
	checkProvision(t, s, order)
	s.setHost(order, allocated+`,"refused":{"pvc-u":{"size":209715200,"reason":"full"}}`)
	checkProvision(t, s, "VolumeResizeFailed")
	s.setHost(order, `,"sizes":{"pvc-u":209715200}`)
	checkProvision(t, s, "NodeResizePending", `"capacity":{"storage":"200Mi"}`)
	v.Spec.Capacity.Storage = "200Mi"
	checkProvision(t, s, "NodeResizePending")
	c.Status.AllocatedResources.Storage = "200Mi"
	checkProvision(t, s)
}

func TestLocalVolumeIsReclaimed(t *testing.T) {
	const order = `{"pvc-u":{"delete":true}}`
	s, c, v := boundLocalState(t)
	v.Metadata.Deleted = v.Metadata.Deleted.AddDate(2000, 0, 0) // while its claim exists
	checkProvision(t, s)
	s.claims = nil
	v.Status.Phase = "Released"
	v.Spec.PersistentVolumeReclaimPolicy = "Retain"
	checkProvision(t, s, "$deleteFromPrimitiveList/finalizers")
	v.Metadata.Deleted = c.Metadata.Deleted
	v.Spec.PersistentVolumeReclaimPolicy = "Delete"
	checkProvision(t, s, order)
	s.setHost(order, allocated)
	checkProvision(t, s)
	s.setHost(order, ``)
	checkProvision(t, s, "DELETE pvc-u")
}

func TestLocalVolumeIsLost(t *testing.T) {
	s, _, v := boundLocalState(t)
	s.setHost(keepOrder, ``)
	checkProvision(t, s, "no longer has the volume")
	s.nodes[0].Metadata.Labels[local.TopologyKey] = "reinstalled"
	s.capacities = nil
	s.setHost(`{}`, ``)
	checkProvision(t, s, "POST csistoragecapacities", "host h1, which has left the cluster")
	s.claims = nil
	s.nodes = nil
	v.Status.Phase = "Released"
	checkProvision(t, s, "DELETE pvc-u")
}

func TestLocalClassIsDefaultOnlyAlone(t *testing.T) {
	const unset, set = `is-default-class":null`, `is-default-class":"true"`
	s := idleLocalState(t)
	own := s.classes[0].Metadata.Annotations
	users := storageClass{Metadata: versionedMeta{Annotations: maps.Clone(own)}}
	s.classes = append(s.classes, users)
	checkProvision(t, s, unset)
	s.classes = s.classes[:1]
	s.ceph = true
	checkProvision(t, s, unset)
	delete(own, defaultClassAnnotation)
	checkProvision(t, s)
	s.ceph = false
	checkProvision(t, s, set)
	own[defaultClassAnnotation] = "false"
	checkProvision(t, s)
	s.enabled = false
	checkProvision(t, s, "DELETE roost-", "DELETE roost-local")
	s.classes[0].Provisioner = "example.com/other"
	s.capacities = nil
	checkProvision(t, s)
	s.classes = nil
	s.enabled = true
	checkProvision(t, s, set)
	s.classes = []storageClass{users}
	checkProvision(t, s, `"annotations":{},"name":"roost-local"`)
	// Made by hand, without a class.
	s.classes = nil
	s.volumes = []PersistentVolume{{}}
	checkProvision(t, s, `is-default-class":"false"`)
}

// TestUnclaimedVolumeKeepsItsData deletes a PersistentVolume that an admin has made to recover a volume.
func TestUnclaimedVolumeKeepsItsData(t *testing.T) {
	for _, phase := range []string{"Pending", "Available"} {
		s, _, v := boundLocalState(t)
		s.claims = nil
		v.Status.Phase = phase
		v.Metadata.Deleted = time.Now()
		checkProvision(t, s) // Kubernetes is about to release it, because its claim is gone
		v.Spec.ClaimRef.UID = ""
		checkProvision(t, s, "$deleteFromPrimitiveList/finalizers")
	}
}
