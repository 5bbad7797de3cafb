package spec

import "cmp"

// The safeguards of Kubernetes are podSecurity, nodePortAddresses, protectHosts and strictIngress. In the stored
// configuration of a cluster that is older than one of them, its absence does not mean its default.

// WithSafeguards returns the section with each absent safeguard taken from values. It returns k itself, which may be
// nil, if that changes nothing.
func (k *Kubernetes) WithSafeguards(values Kubernetes) *Kubernetes {
	if k == nil {
		return nil
	}
	out := *k
	out.PodSecurity = cmp.Or(k.PodSecurity, values.PodSecurity)
	out.NodePortAddresses = cmp.Or(k.NodePortAddresses, values.NodePortAddresses)
	out.ProtectHosts = cmp.Or(k.ProtectHosts, values.ProtectHosts)
	out.StrictIngress = cmp.Or(k.StrictIngress, values.StrictIngress)
	if out.PodSecurity == k.PodSecurity && out.NodePortAddresses == k.NodePortAddresses &&
		out.ProtectHosts == k.ProtectHosts && out.StrictIngress == k.StrictIngress {
		return k
	}
	return &out
}

// SafeguardsSetIn returns a section with the values that k has for the safeguards that other sets.
func (k Kubernetes) SafeguardsSetIn(other Kubernetes) (out Kubernetes) {
	if other.PodSecurity != "" {
		out.PodSecurity = k.PodSecurity
	}
	if other.NodePortAddresses != "" {
		out.NodePortAddresses = k.NodePortAddresses
	}
	if other.ProtectHosts != nil {
		out.ProtectHosts = k.ProtectHosts
	}
	if other.StrictIngress != nil {
		out.StrictIngress = k.StrictIngress
	}
	return out
}
