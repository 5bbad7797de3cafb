package localvolume

import (
	"encoding/json"
	"net/url"
	"slices"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

// This file has the subsets of the API's objects that local volumes need.

type versionedMeta struct {
	kube.Meta
	Version     string            `json:"resourceVersion"`
	Annotations map[string]string `json:"annotations"`
	Finalizers  []string          `json:"finalizers"`
}

// kubeNode is a Node.
type kubeNode struct {
	Metadata versionedMeta
	Spec     struct{ Taints []kube.Taint }
	Status   struct {
		Conditions []kube.TimedCondition
		NodeInfo   struct{ BootID string }
	}
}

func (n *kubeNode) host() string { return n.Metadata.Labels[local.TopologyKey] }

// isTainted reports whether pods need a toleration for the node, as for a witness or a cordoned one.
func (n *kubeNode) isTainted() bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t kube.Taint) bool { return t.Effect != "PreferNoSchedule" })
}

// orders returns nil if the node has no valid orders.
func (n *kubeNode) orders() (orders Orders) {
	if json.Unmarshal([]byte(n.Metadata.Annotations[ordersAnnotation]), &orders) != nil {
		return nil
	}
	return orders
}

// report returns the host's report, and whether the host can be expected to execute orders now.
func (n *kubeNode) report() (r poolReport, current bool) {
	err := json.Unmarshal([]byte(n.Metadata.Annotations[reportAnnotation]), &r)
	return r, err == nil && n.host() != "" && r.Boot == n.Status.NodeInfo.BootID &&
		slices.ContainsFunc(n.Status.Conditions, kube.IsReady)
}

// Claim is a PersistentVolumeClaim.
type Claim struct {
	Metadata versionedMeta
	Spec     struct {
		AccessModes                                                         []string
		VolumeName, VolumeMode, StorageClassName, VolumeAttributesClassName string
		Selector, DataSourceRef                                             kube.Object
		Resources                                                           struct{ Requests kube.StorageAmount }
	}
	Status struct {
		Phase                        string
		Capacity, AllocatedResources kube.StorageAmount
		AllocatedResourceStatuses    struct{ Storage string }
	}
}

func (c *Claim) path() string { return kube.ClaimPath(c.Metadata.Namespace, c.Metadata.Name) }

// size returns the size of the claim's volume: a multiple of 1 MiB, with room for a journal.
func (c *Claim) size() int64 {
	const mib = 1 << 20
	return max((c.Spec.Resources.Requests.Bytes()+mib-1)/mib, 16) * mib
}

// PersistentVolume is a PersistentVolume.
type PersistentVolume struct {
	Metadata versionedMeta
	Spec     struct {
		Capacity                                        kube.StorageAmount
		StorageClassName, PersistentVolumeReclaimPolicy string
		ClaimRef                                        struct{ UID string }
		CSI                                             struct{ Driver, VolumeHandle string }
		NodeAffinity                                    struct {
			Required struct {
				NodeSelectorTerms []struct{ MatchExpressions []labelValues }
			}
		}
	}
	Status struct{ Phase string }
}

type labelValues struct {
	Key    string
	Values []string
}

const volumesPath = "/api/v1/persistentvolumes"

func (v *PersistentVolume) path() string { return volumesPath + "/" + url.PathEscape(v.Metadata.Name) }

// Host returns the ID of the host that has the volume, or "".
func (v *PersistentVolume) Host() string {
	for _, term := range v.Spec.NodeAffinity.Required.NodeSelectorTerms {
		for _, e := range term.MatchExpressions {
			if e.Key == local.TopologyKey && len(e.Values) == 1 {
				return e.Values[0]
			}
		}
	}
	return ""
}

// storageClass is a StorageClass.
type storageClass struct {
	Metadata                                      versionedMeta
	Provisioner, ReclaimPolicy, VolumeBindingMode string
	Parameters                                    map[string]string
	MountOptions                                  []string
	AllowedTopologies                             []struct{ MatchLabelExpressions []labelValues }
}

// allows reports whether the class may have volumes on a node.
func (c *storageClass) allows(n *kubeNode) bool {
	for _, term := range c.AllowedTopologies {
		if !slices.ContainsFunc(term.MatchLabelExpressions, func(e labelValues) bool {
			return !slices.Contains(e.Values, n.Metadata.Labels[e.Key])
		}) {
			return true
		}
	}
	return len(c.AllowedTopologies) == 0
}

// storageCapacity is a CSIStorageCapacity.
type storageCapacity struct {
	Metadata versionedMeta
	Capacity string
}
