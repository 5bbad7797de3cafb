package kubernetes

import (
	"encoding/json"
	"math/big"
	"net/url"
	"slices"
	"strings"

	"roost/appliance/component/volume/local"
)

// This file has the subsets of the API's objects that local volumes need.

type localMeta struct {
	meta
	Version     string            `json:"resourceVersion"`
	Annotations map[string]string `json:"annotations"`
	Finalizers  []string          `json:"finalizers"`
}

// localNode is a Node.
type localNode struct {
	Metadata localMeta
	Spec     struct{ Taints []taint }
	Status   struct {
		Conditions []timedCondition
		NodeInfo   struct{ BootID string }
	}
}

func (n *localNode) host() string { return n.Metadata.Labels[local.TopologyKey] }

// isTainted reports whether pods need a toleration for the node, as for a witness or a cordoned one.
func (n *localNode) isTainted() bool {
	return slices.ContainsFunc(n.Spec.Taints, func(t taint) bool { return t.Effect != "PreferNoSchedule" })
}

// orders returns nil if the node has no valid orders.
func (n *localNode) orders() (orders localOrders) {
	if json.Unmarshal([]byte(n.Metadata.Annotations[localOrdersAnnotation]), &orders) != nil {
		return nil
	}
	return orders
}

// report returns the host's report, and whether the host can be expected to execute orders now.
func (n *localNode) report() (r localReport, current bool) {
	err := json.Unmarshal([]byte(n.Metadata.Annotations[localReportAnnotation]), &r)
	return r, err == nil && n.host() != "" && r.Boot == n.Status.NodeInfo.BootID &&
		slices.ContainsFunc(n.Status.Conditions, isReady)
}

// localClaim is a PersistentVolumeClaim.
type localClaim struct {
	Metadata localMeta
	Spec     struct {
		AccessModes                                                         []string
		VolumeName, VolumeMode, StorageClassName, VolumeAttributesClassName string
		Selector, DataSourceRef                                             object
		Resources                                                           struct{ Requests storageAmount }
	}
	Status struct {
		Phase                        string
		Capacity, AllocatedResources storageAmount
		AllocatedResourceStatuses    struct{ Storage string }
	}
}

func (c *localClaim) path() string { return claimPath(c.Metadata.Namespace, c.Metadata.Name) }

// size returns the size of the claim's volume: a multiple of 1 MiB, with room for a journal.
func (c *localClaim) size() int64 {
	const mib = 1 << 20
	return max((c.Spec.Resources.Requests.bytes()+mib-1)/mib, 16) * mib
}

// localVolume is a PersistentVolume.
type localVolume struct {
	Metadata localMeta
	Spec     struct {
		Capacity                                        storageAmount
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

func (v *localVolume) path() string { return volumesPath + "/" + url.PathEscape(v.Metadata.Name) }

// host returns the ID of the host that has the volume, or "".
func (v *localVolume) host() string {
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
	Metadata                                      localMeta
	Provisioner, ReclaimPolicy, VolumeBindingMode string
	Parameters                                    map[string]string
	MountOptions                                  []string
	AllowedTopologies                             []struct{ MatchLabelExpressions []labelValues }
}

// allows reports whether the class may have volumes on a node.
func (c *storageClass) allows(n *localNode) bool {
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
	Metadata localMeta
	Capacity string
}

// storageAmount is the storage in a list of resources.
type storageAmount struct{ Storage string }

// bytes returns the amount of storage, rounded up and capped at 1 EiB; 0 if there is none. The API server has validated
// the quantity.
func (a storageAmount) bytes() int64 {
	const limit = 1 << 60
	text, unit := a.Storage, big.NewRat(1, 1)
	for i, prefix := range []string{"K", "M", "G", "T", "P", "E"} {
		if number, ok := strings.CutSuffix(text, prefix+"i"); ok {
			text, unit = number, big.NewRat(1<<(10*(i+1)), 1)
		}
	}
	for suffix, exponent := range map[string]string{
		"n": "e-9", "u": "e-6", "m": "e-3", "k": "e3", "M": "e6", "G": "e9", "T": "e12", "P": "e15", "E": "e18",
	} {
		if number, ok := strings.CutSuffix(text, suffix); ok {
			text = number + exponent
		}
	}
	if _, exponent, _ := strings.Cut(text, "e"); len(exponent) > 2 { // it would take long to compute
		return limit
	}
	n, ok := new(big.Rat).SetString(text)
	if !ok || n.Sign() < 0 {
		return 0
	}
	if n.Mul(n, unit).Cmp(big.NewRat(limit, 1)) > 0 {
		return limit
	}
	bytes := new(big.Int).Quo(n.Num(), n.Denom()).Int64()
	if !n.IsInt() {
		bytes++
	}
	return bytes
}
