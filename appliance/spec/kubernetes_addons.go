package spec

import (
	"fmt"
	"slices"
	"strings"
)

// Add-ons of Kubernetes that [Kubernetes.Disable] can name.
const (
	AddonDNS           = "dns"
	AddonIngress       = "ingress"
	AddonLoadBalancer  = "loadBalancer"
	AddonLocalVolumes  = "localVolumes"
	AddonMetrics       = "metrics"
	AddonNetworkPolicy = "networkPolicy"
)

// Disables reports whether an add-on is switched off.
func (k *Kubernetes) Disables(addon string) bool {
	return k != nil && slices.Contains(k.Disable, addon)
}

func validateAddons(disable []string) error {
	known := []string{AddonDNS, AddonIngress, AddonLoadBalancer, AddonLocalVolumes, AddonMetrics, AddonNetworkPolicy}
	for _, addon := range disable {
		if !slices.Contains(known, addon) {
			return fmt.Errorf("cannot disable add-on %q of Kubernetes: want one of %s", addon,
				strings.Join(known, ", "))
		}
	}
	return nil
}
