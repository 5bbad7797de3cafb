package spec

import (
	"fmt"
	"net/netip"
	"strings"
)

// Components is which components a configuration wants. All hosts of a site have the same.
type Components struct {
	Kubernetes *Kubernetes `json:"kubernetes,omitempty"` // nil: the host runs none
	Ceph       *Ceph       `json:"ceph,omitempty"`       // likewise
	OpenStack  *OpenStack  `json:"openstack,omitempty"`  // likewise
}

// Validate checks the settings of every component, for a host with these interfaces.
func (c *Components) Validate(interfaces []Interface) error {
	if c.Kubernetes != nil {
		if err := c.Kubernetes.Validate(interfaces); err != nil {
			return err
		}
	}
	if c.Ceph != nil {
		if err := c.Ceph.Validate(); err != nil {
			return err
		}
	}
	if c.OpenStack != nil {
		return c.OpenStack.Validate(interfaces)
	}
	return nil
}

// Kubernetes is the cluster of a site: every host runs pods, controllers its control plane too.
type Kubernetes struct {
	// network of the pods, each node gets a /24 of it; 10.244.0.0/16 when empty
	Pods     string `json:"pods,omitempty"`
	Services string `json:"services,omitempty"` // network of the services; 10.96.0.0/16 when empty
	Domain   string `json:"domain,omitempty"`   // DNS domain of the cluster; cluster.local when empty

	Registries []Registry `json:"registries,omitempty"` // those that need more than their name

	Kubelet *Kubelet      `json:"kubelet,omitempty"`
	OIDC    *OIDC         `json:"oidc,omitempty"`  // nil: the API server takes certificates and its own tokens only
	Audit   *ClusterAudit `json:"audit,omitempty"` // nil: as its defaults

	// PodSecurity is the level of the Pod Security Standards for namespaces without a label of their own: baseline,
	// restricted or privileged. When empty it is baseline; a cluster that a release without this setting created
	// enforces none, and raises an alarm.
	PodSecurity string `json:"podSecurity,omitempty"`
	// EncryptForWitness allows encrypting all objects for a witness even if that ends the rollback of controllers to
	// a release that cannot read them.
	EncryptForWitness bool `json:"encryptForWitness,omitempty"`
}

// Defaults returns the settings with empty fields filled in.
func (k Kubernetes) Defaults() Kubernetes {
	for _, d := range []struct {
		field *string
		value string
	}{{&k.Pods, "10.244.0.0/16"}, {&k.Services, "10.96.0.0/16"}, {&k.Domain, "cluster.local"}} {
		if *d.field == "" {
			*d.field = d.value
		}
	}
	return k
}

// Validate checks that the networks are apart from each other and from those that the host is in, and large enough.
func (k Kubernetes) Validate(interfaces []Interface) error {
	k = k.Defaults()
	pods, err := netip.ParsePrefix(k.Pods)
	if err != nil || !pods.Addr().Is4() || pods.Masked() != pods || pods.Bits() > 22 {
		return fmt.Errorf("cannot use network of pods %q: want an IPv4 network of /22 or larger, each node gets a /24 of it", k.Pods)
	}
	services, err := netip.ParsePrefix(k.Services)
	if err != nil || !services.Addr().Is4() || services.Masked() != services || services.Bits() > 24 ||
		services.Bits() < 12 {
		return fmt.Errorf("cannot use network of services %q: want an IPv4 network between /12 and /24", k.Services)
	}
	if pods.Overlaps(services) {
		return fmt.Errorf("cannot use networks %s and %s: pods and services overlap", pods, services)
	}
	for _, i := range interfaces {
		for _, a := range i.Addresses {
			host, err := netip.ParsePrefix(a)
			if err == nil && (host.Overlaps(pods) || host.Overlaps(services)) {
				return fmt.Errorf("cannot use networks %s and %s: the host itself is in %s (interface %s)",
					pods, services, host.Masked(), i.MAC)
			}
		}
	}
	for _, label := range strings.Split(k.Domain, ".") {
		if label == "" || CheckName(label) != nil {
			return fmt.Errorf("cannot use cluster domain %q: want labels of a-z, 0-9 and inner hyphens", k.Domain)
		}
	}
	for _, err := range []error{
		validateRegistries(k.Registries), k.Kubelet.validate(), k.OIDC.validate(), k.Audit.validate(),
		validatePodSecurity(k.PodSecurity),
	} {
		if err != nil {
			return err
		}
	}
	return nil
}
