package spec

import (
	"cmp"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// operatorSettings lists the settings that the role operator may change, by the type that declares them. Every other
// setting needs an admin, and so does a new one until it is listed here. List none that can give root on a host, admin
// rights in a component, or secrets, or that can end the backups.
func operatorSettings() map[reflect.Type]string {
	return map[reflect.Type]string{
		reflect.TypeFor[SiteConfig](): "schema revision services applications fencing updates addresses",
		reflect.TypeFor[Config](): "schema revision hostname interfaces subnetAddresses provisioning pxe range vote " +
			"devices siteAddresses",
		reflect.TypeFor[Shared]():     "network networkDefaults dns searchDomains ntp hosts kernelAddons alarms",
		reflect.TypeFor[Components](): "kubernetes ceph openstack",
		reflect.TypeFor[Resources]():  "processors hugePages memory", // frozen: JSON name
		reflect.TypeFor[System]():     "timeZone ptp",

		reflect.TypeFor[AlarmKind]():     "limit worse after quiet severity off",
		reflect.TypeFor[CPUAllocation](): "platform machines isolate",
		reflect.TypeFor[Device]():        "name pci id functions driver for physical shares",
		reflect.TypeFor[Fencing]():       "lease power partial silence bootTime",
		reflect.TypeFor[HugePages]():     "size count node",
		reflect.TypeFor[Memory]():        "machines",
		reflect.TypeFor[PTP]():           "interface domain transport delayMechanism timestamping",
		reflect.TypeFor[Service]():       "active standby addresses volume exclusive hosts",
		reflect.TypeFor[Updates]():       "window rate",
		reflect.TypeFor[Window]():        "days from to timeZone additional",
		reflect.TypeFor[Period]():        "days from to",

		// An application has an operator's rights in Kubernetes. See also [SiteConfig.adminOnlyApplication].
		reflect.TypeFor[Application](): "package namespace values unset secretValues secrets timeout adopt",
		reflect.TypeFor[Secret]():      "password",

		reflect.TypeFor[Interface](): "mac dhcp addresses gateway mtu kept bridge",
		reflect.TypeFor[Network](): "version renderer ethernets bonds vlans bridges dummy-devices virtual-ethernets " +
			"subnets",
		reflect.TypeFor[LinkSettings](): "dhcp4 dhcp6 dhcp4-overrides dhcp6-overrides dhcp-identifier accept-ra " +
			"link-local macaddress ignore-carrier addresses gateway4 gateway6 routes nameservers mtu optional",
		reflect.TypeFor[NICSettings](): "wakeonlan receive-checksum-offload transmit-checksum-offload " +
			"tcp-segmentation-offload tcp6-segmentation-offload generic-segmentation-offload generic-receive-offload " +
			"large-receive-offload",
		reflect.TypeFor[BondParameters](): "mode lacp-rate transmit-hash-policy min-links primary " +
			"mii-monitor-interval up-delay down-delay gratuitous-arp gratuitious-arp",
		reflect.TypeFor[Subnet](): "roles cidr link vlan mtu pool range gateway metric routes " +
			"controllers-only",
		reflect.TypeFor[Bond]():             "interfaces parameters",
		reflect.TypeFor[Bridge]():           "interfaces parameters",
		reflect.TypeFor[BridgeParameters](): "stp forward-delay",
		reflect.TypeFor[DHCPOverrides]():    "route-metric use-routes use-dns use-ntp use-mtu use-domains",
		reflect.TypeFor[Ethernet]():         "match set-name",
		reflect.TypeFor[Match]():            "name path driver macaddress",
		reflect.TypeFor[Nameservers]():      "addresses search",
		reflect.TypeFor[Route]():            "to via metric on-link scope mtu advertised-mss",
		reflect.TypeFor[Veth]():             "peer",
		reflect.TypeFor[VLAN]():             "id link",

		// For some values of these, see also [Kubernetes.AdminOnly].
		reflect.TypeFor[Kubernetes](): "pods services domain registries podMTU disable exposeMetrics protectHosts " +
			"siteRegistry kubelet audit storeShare loadBalancerPool nodePortAddresses strictIngress",
		reflect.TypeFor[Kubelet](): "maxPods containerLogMaxSize containerLogMaxFiles shutdownGracePeriod " +
			"evictionHard podPidsLimit systemReserved",
		reflect.TypeFor[AuditResource]():  "group resources resourceNames",
		reflect.TypeFor[AuditRule]():      "level users userGroups verbs resources namespaces nonResourceURLs",
		reflect.TypeFor[ClusterAudit]():   "rules",
		reflect.TypeFor[Registry]():       "name mirrors authority plainHTTP username password",
		reflect.TypeFor[SiteRegistry]():   "quota disabled",
		reflect.TypeFor[SystemReserved](): "memory",

		reflect.TypeFor[Ceph](): "network cluster copies singleCopyWrites disks pools files objects monitor " +
			"deviceClass poolClasses osdMemory",
		reflect.TypeFor[CephDisk](): "path host wipe encrypt gone leave class",

		// For some values of these, see also [OpenStack.AdminOnly].
		reflect.TypeFor[OpenStack](): "region projects flavors networks images routers physical tunnel cpuModel " +
			"memoryOverhead dedicatedCPUs sriov dpdk shutdownGracePeriod",
		reflect.TypeFor[cloudFlavor]():  "cpus memory disk devices hugePages dedicated",
		reflect.TypeFor[cloudImage]():   "url sha256 format properties",
		reflect.TypeFor[CloudNetwork](): "subnet dhcp gateway range dns physical vlan external",
		reflect.TypeFor[cloudRouter]():  "external networks",
		reflect.TypeFor[DPDK]():         "cpus",
		reflect.TypeFor[Tunnel]():       "physical address",
	}
}

// AdminOnly returns a setting that differs in next and that only an admin may change, or "" if there is none.
func (c *Config) AdminOnly(next *Config) string {
	return cmp.Or(c.Components.adminOnly(&next.Components), unlistedChange(c, next))
}

// AdminOnly returns a setting that differs in next and that only an admin may change, or "" if there is none.
func (s *SiteConfig) AdminOnly(next *SiteConfig) string {
	return cmp.Or(s.Components.adminOnly(&next.Components), s.adminOnlyApplication(next), unlistedChange(s, next))
}

func (c *Components) adminOnly(next *Components) string {
	return cmp.Or(c.Kubernetes.AdminOnly(next.Kubernetes), c.OpenStack.AdminOnly(next.OpenStack))
}

// NeedsAdmin reports whether only an admin can change the top-level setting of [SiteConfig] with the given JSON name.
// Parts of other settings may need an admin, too.
func NeedsAdmin(name string) bool {
	site := reflect.TypeFor[SiteConfig]()
	for _, f := range reflect.VisibleFields(site) {
		if name != "" && settingName(f) == name {
			owner := site
			if len(f.Index) > 1 {
				owner = site.FieldByIndex(f.Index[:len(f.Index)-1]).Type
			}
			return !allowList(operatorSettings()).has(owner, name)
		}
	}
	return false
}

// settingName returns the JSON name of a field, or "" if it has none.
func settingName(f reflect.StructField) string {
	name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
	if name == "-" {
		return ""
	}
	return name
}

// allowList is the result of [operatorSettings].
type allowList map[reflect.Type]string

func (l allowList) has(owner reflect.Type, name string) bool {
	return strings.Contains(" "+l[owner]+" ", " "+name+" ")
}

func unlistedChange[T Config | SiteConfig](have, next *T) string {
	path := allowList(operatorSettings()).firstChange(reflect.ValueOf(have), reflect.ValueOf(next))
	return strings.Join(path, ".")
}

// firstChange returns the path of the first unlisted setting in which two values of one type differ, or nil. A missing
// section, entry or item counts as an empty one.
func (l allowList) firstChange(have, next reflect.Value) []string {
	switch have.Kind() {
	case reflect.Pointer:
		if !have.IsNil() || !next.IsNil() {
			return l.firstChange(orZero(have.Elem(), have), orZero(next.Elem(), next))
		}
	case reflect.Slice:
		for i := range max(have.Len(), next.Len()) {
			if path := l.firstChange(itemOrZero(have, i), itemOrZero(next, i)); path != nil {
				return path
			}
		}
	case reflect.Map:
		keys := append(have.MapKeys(), next.MapKeys()...)
		slices.SortFunc(keys, func(a, b reflect.Value) int { return strings.Compare(a.String(), b.String()) })
		for _, key := range keys {
			if path := l.firstChange(orZero(have.MapIndex(key), have), orZero(next.MapIndex(key), next)); path != nil {
				return append([]string{key.String()}, path...)
			}
		}
	case reflect.Struct:
		return l.firstChangedField(have, next)
	}
	return nil
}

func (l allowList) firstChangedField(have, next reflect.Value) []string {
	for i := range have.NumField() {
		f := have.Type().Field(i)
		switch name := settingName(f); {
		case f.Anonymous:
			if path := l.firstChange(have.Field(i), next.Field(i)); path != nil {
				return path
			}
		case !f.IsExported() || f.Tag.Get("json") == "-":
		case reflect.DeepEqual(have.Field(i).Interface(), next.Field(i).Interface()): // the usual case is cheap
		case l.has(have.Type(), name):
			if path := l.firstChange(have.Field(i), next.Field(i)); path != nil {
				return append([]string{name}, path...)
			}
		case storedForm(have.Field(i)) != storedForm(next.Field(i)):
			return []string{cmp.Or(name, f.Name)}
		}
	}
	return nil
}

// orZero returns an element of a pointer or a map, or the zero value if it is missing.
func orZero(element, container reflect.Value) reflect.Value {
	if element.IsValid() {
		return element
	}
	return reflect.Zero(container.Type().Elem())
}

func itemOrZero(list reflect.Value, i int) reflect.Value {
	if i < list.Len() {
		return list.Index(i)
	}
	return reflect.Zero(list.Type().Elem())
}

// storedForm returns a setting as JSON. An empty list or map is the same as a missing one.
func storedForm(v reflect.Value) string {
	if (v.Kind() == reflect.Map || v.Kind() == reflect.Slice) && v.Len() == 0 {
		return "null"
	}
	text, _ := json.Marshal(v.Interface()) // settings always marshal
	return string(text)
}
