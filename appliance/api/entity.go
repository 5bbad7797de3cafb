package api

import "regexp"

// Prefixes of the entities of workloads and their networks.
const (
	VMEntity      = "openstack/machine/" // followed by the UUID
	NetworkEntity = "openstack/network/" // followed by the name
	PodEntity     = "kubernetes/pod/"    // followed by NAMESPACE/NAME
)

var entityPattern = regexp.MustCompile(`^(` +
	VMEntity + `[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}|` +
	NetworkEntity + `[A-Za-z0-9][A-Za-z0-9._-]*|` +
	PodEntity + `[a-z0-9][a-z0-9-]*/[a-z0-9][a-z0-9.-]*)(?:/(.+))?$`)

// CutEntity splits a path into the VM, network or pod that it begins with, and the elements below that. Both are empty
// for any other path.
func CutEntity(path string) (entity, rest string) {
	if found := entityPattern.FindStringSubmatch(path); found != nil {
		return found[1], found[2]
	}
	return "", ""
}

// ValidateEntity returns an error unless path names a VM, a network or a pod. The object need not exist.
func ValidateEntity(path string) error {
	if entity, rest := CutEntity(path); entity != "" && rest == "" {
		return nil
	}
	problem := Invalid.Errorf("cannot use entity %q: want %sUUID, %sNAME or %sNAMESPACE/NAME",
		Sanitize(path, maxName), VMEntity, NetworkEntity, PodEntity)
	problem.Hint = "run roost workload list -o wide to see the entities of VMs and pods"
	return problem
}

// CustomEntity returns the VM, network or pod that a custom alarm or event names, or "". Unlike the text of a built-in
// alarm, its text need not mention that.
func (c *Condition) CustomEntity() string {
	if c.Kind != "custom" {
		return ""
	}
	entity, _ := CutEntity(c.Entity)
	return entity
}
