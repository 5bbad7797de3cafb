package localvolume

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"slices"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/component/volume/local"
)

// This file decides on the storage class of local volumes, and on the capacity that the scheduler sees.

const (
	className = "roost-local" // clusters with hand-made volumes often have a class "local"

	classesPath    = "/apis/storage.k8s.io/v1/storageclasses"
	capacitiesPath = "/apis/storage.k8s.io/v1/namespaces/kube-system/csistoragecapacities"

	defaultClassAnnotation = "storageclass.kubernetes.io/is-default-class"
	capacityLabel          = "csi.storage.k8s.io/drivername"
)

func (c storageClass) isDefault() bool {
	return c.Metadata.Annotations[defaultClassAnnotation] == "true" ||
		c.Metadata.Annotations["storageclass.beta.kubernetes.io/is-default-class"] == "true"
}

// maintainClass creates or deletes the class, and makes it the default while no other class is. It never changes the
// value "false", with which an admin opts out.
func (p *provisioning) maintainClass() {
	const path = classesPath + "/" + className
	i := slices.IndexFunc(p.classes, func(c storageClass) bool { return c.Metadata.Name == className })
	onlyDefault := !p.ceph && !slices.ContainsFunc(p.classes, func(c storageClass) bool {
		return c.Metadata.Name != className && c.isDefault()
	})
	if i < 0 {
		if p.enabled {
			p.createClass(onlyDefault)
		}
		return
	}
	class := p.classes[i]
	switch value := class.Metadata.Annotations[defaultClassAnnotation]; {
	case class.Provisioner != local.Driver: // it is the user's
	case !p.enabled:
		p.writes = append(p.writes, apiWrite{http.MethodDelete, path, nil})
	case value == "" && onlyDefault:
		p.annotate(path, class.Metadata, defaultClassAnnotation, "true")
	case value == "true" && !onlyDefault:
		p.annotate(path, class.Metadata, defaultClassAnnotation, nil)
	}
}

func (p *provisioning) createClass(isDefault bool) {
	annotations := kube.Object{}
	if slices.ContainsFunc(p.volumes, func(v PersistentVolume) bool { return v.Spec.StorageClassName == "" }) {
		annotations[defaultClassAnnotation] = "false" // new claims without a class would no longer bind to those
	} else if isDefault {
		annotations[defaultClassAnnotation] = "true"
	}
	p.writes = append(p.writes, apiWrite{http.MethodPost, classesPath, kube.Object{
		"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass",
		"metadata":    kube.Object{"name": className, "annotations": annotations},
		"provisioner": local.Driver, "reclaimPolicy": "Delete", "allowVolumeExpansion": true,
		"volumeBindingMode": "WaitForFirstConsumer",
	}})
}

// publishCapacity maintains a CSIStorageCapacity for each class of the driver and each host that serves it. The
// scheduler puts a pod with a new claim only where one is large enough.
func (p *provisioning) publishCapacity() {
	have := map[string]storageCapacity{}
	for _, c := range p.capacities {
		have[c.Metadata.Name] = c
	}
	for _, class := range p.classes {
		for i := range p.nodes {
			n := &p.nodes[i]
			report, current := n.report()
			if class.Provisioner != local.Driver || !current || !p.enabled {
				continue
			}
			name := fmt.Sprintf("roost-%.12x", sha256.Sum256([]byte(class.Metadata.Name+"/"+n.host())))
			old, exists := have[name]
			delete(have, name)
			if capacity := mebibytes(report.Available); !exists {
				p.writes = append(p.writes, apiWrite{http.MethodPost, capacitiesPath, kube.Object{
					"apiVersion": "storage.k8s.io/v1", "kind": "CSIStorageCapacity",
					"metadata":         kube.Object{"name": name, "labels": kube.Object{capacityLabel: local.Driver}},
					"storageClassName": class.Metadata.Name, "capacity": capacity,
					"nodeTopology": kube.Object{"matchLabels": kube.Object{local.TopologyKey: n.host()}},
				}})
			} else if (kube.StorageAmount{
				Storage: old.Capacity,
			}).Bytes() != (kube.StorageAmount{Storage: capacity}).Bytes() {
				p.patch(capacitiesPath+"/"+name, old.Metadata, kube.Object{"capacity": capacity})
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(have)) {
		p.writes = append(p.writes, apiWrite{http.MethodDelete, capacitiesPath + "/" + name, nil})
	}
}
