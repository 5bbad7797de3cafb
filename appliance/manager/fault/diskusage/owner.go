package diskusage

import (
	"cmp"
	"encoding/xml"
	"os"
	"path"
	"path/filepath"
	"strings"

	"roost/appliance/api"
)

// Values of [api.DiskUser.Kind].
const (
	kindPod         = "pod"
	kindVM          = "vm"
	kindVolume      = "volume"
	kindImages      = "images"
	kindReleases    = "releases"
	kindLogs        = "logs"
	kindBackups     = "backups"
	kindPlatform    = "platform"
	kindOther       = "other"
	kindUnaccounted = "unaccounted"
)

// owner is what a file belongs to.
type owner struct{ kind, name string }

func containerImages() owner { return owner{kindImages, "container images"} }

// area is a directory of the platform, relative to /var. In its remedy, HOST stands for the name of the host.
type area struct {
	dir string
	owner
	remedy string
}

func areas() []area {
	const unusedImages = "delete unused images with roost vm image remove"
	return []area{
		{"lib/containerd", containerImages(), "delete pods; Kubernetes then removes their images when space is short"},
		{"lib/glance", owner{kindImages, "VM images"}, unusedImages},
		{"lib/roost/control/vm-images", owner{kindImages, "VM images"}, unusedImages},
		{"lib/roost/vm-images", owner{kindImages, "VM images"}, unusedImages},
		{"lib/nova/instances/_base", owner{kindImages, "base images of VMs"}, "delete the VMs that use them"},
		{"lib/roost/control/vm-imports", owner{kindImages, "uploads of roost vm import"}, ""},
		{"lib/roost/control/registry", owner{kindImages, "site's registry"}, "see roost registry list"},
		{"lib/roost/control/depot", owner{kindReleases, "depot"}, "roost release prune --keep 1"},
		{"lib/roost/staged", owner{kindReleases, "staged release"}, "roost update stage --discard"},
		{"lib/roost/deltas", owner{kindReleases, "deltas of an update"}, ""},
		{"lib/roost/kept", owner{kindReleases, "snapshot for a rollback"}, ""},
		{"log/journal", owner{kindLogs, "journal"}, ""},
		{"lib/roost/control/backup", owner{kindBackups, "backups of the site"}, ""},
		{"lib/roost/control/offsite", owner{kindBackups, "backups in a directory"}, "roost backup setup"},
		{"lib/roost/control/etcd", owner{kindPlatform, "store"}, ""},
		{"lib/roost/control/reserve", owner{kindPlatform, "reserve for a full disk"}, ""},
		{"lib/ceph", owner{kindPlatform, "Ceph"}, "roost ceph prune HOST"},
		{"log/ceph", owner{kindPlatform, "Ceph"}, "roost ceph prune HOST"},
		{"lib/mysql", owner{kindPlatform, "OpenStack's database"}, ""},
		{"home/admin", owner{kindOther, "/var/home/admin"}, "delete files there over SSH"},
	}
}

// Remedy returns how to free the space of an item, or "". HOST stands for the name of the host. The controller adds
// it, because operators paste it into a shell, and so it must not come from a host.
func Remedy(item api.DiskUser) string {
	switch item.Kind {
	case kindPod:
		return "delete the pod, and limit its ephemeral-storage"
	case kindVM:
		return "migrate or delete the VM"
	case kindVolume:
		return "delete the volume or its claim"
	case kindUnaccounted:
		return "if it is large, roost host restart HOST"
	}
	for _, a := range areas() {
		if a.owner == (owner{item.Kind, item.Name}) {
			return a.remedy
		}
	}
	return ""
}

// names has the names of what the host's directories identify by an ID.
type names struct {
	areas      map[string]owner  // owners by directory
	pods       map[string]string // NAMESPACE/NAME by the pod's UID
	containers map[string]string // NAMESPACE/NAME of the pod by the container's ID
	volumes    map[string]string // NAMESPACE/NAME of the pod by the name of a volume that it has mounted
	vms        map[string]string // names by UUID
}

// readNames reads the names from files, so that it needs no service to work.
func readNames(dir string) names {
	n := names{
		areas: map[string]owner{}, pods: map[string]string{}, containers: map[string]string{},
		volumes: map[string]string{}, vms: map[string]string{},
	}
	for _, a := range areas() {
		n.areas[a.dir] = a.owner
	}
	for _, name := range list(dir, "log/pods") { // NAMESPACE_NAME_UID
		if parts := strings.Split(name, "_"); len(parts) == 3 {
			n.pods[parts[2]] = parts[0] + "/" + parts[1]
		}
	}
	for _, name := range list(dir, "log/containers") { // NAME_NAMESPACE_CONTAINER-ID.log
		if parts := strings.Split(name, "_"); len(parts) == 3 {
			id := strings.TrimSuffix(parts[2][strings.LastIndex(parts[2], "-")+1:], ".log")
			n.containers[id] = parts[1] + "/" + parts[0]
		}
	}
	for uid, pod := range n.pods {
		for _, volume := range list(dir, "lib/kubelet/pods", uid, "volumes/kubernetes.io~csi") {
			n.volumes[volume] = pod
		}
	}
	for _, name := range list(dir, domainDir) {
		var domain struct {
			UUID string `xml:"uuid"`
			Name string `xml:"metadata>instance>name"`
		}
		text, err := os.ReadFile(filepath.Join(dir, domainDir, name))
		if err == nil && xml.Unmarshal(text, &domain) == nil {
			n.vms[domain.UUID] = domain.Name
		}
	}
	return n
}

// domainDir has libvirt's definitions of the VMs.
const domainDir = "lib/libvirt/etc/qemu"

// list returns the names in a directory, which need not exist.
func list(elem ...string) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(elem...))
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names
}

// ownerOf returns the owner of a path relative to /var, whose directory belongs to parent.
func (n names) ownerOf(name string, parent owner) owner {
	if own, found := n.areas[name]; found {
		return own
	}
	switch dir, base := path.Split(name); dir {
	case "lib/kubelet/pods/":
		return owner{kindPod, cmp.Or(n.pods[base], base)}
	case "log/pods/":
		return owner{kindPod, cmp.Or(n.pods[base[strings.LastIndex(base, "_")+1:]], base)}
	case "lib/nova/instances/":
		if vm := n.vms[strings.TrimSuffix(base, "_resize")]; vm != "" {
			return owner{kindVM, vm}
		}
		return owner{kindOther, "/var/" + name}
	case "lib/roost/volumes/":
		volume := strings.TrimSuffix(base, ".unused")
		if pod := n.volumes[volume]; pod != "" {
			volume += " of pod " + pod
		}
		return owner{kindVolume, volume}
	case "", "lib/", "log/", "cache/", "opt/", "lib/private/", "lib/roost/", "lib/roost/control/":
		return owner{kindOther, "/var/" + name}
	}
	return parent
}
