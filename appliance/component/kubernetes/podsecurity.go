package kubernetes

import (
	"cmp"
	"context"

	"roost/appliance/component"
	"roost/appliance/spec"
)

const (
	admissionFile = "admission.conf"

	// defaultSecurity stores the Pod Security level that applies if the configuration sets none. It is created with
	// the cluster's CA and stored with its secrets, so clusters from earlier releases do not have it. A default in the
	// configuration would be lost whenever an earlier release or an incomplete file replaces the configuration.
	defaultSecurity = "pod-security"
)

// securityLevel returns the Pod Security level of the cluster; empty for an old cluster without one.
func (h *Host) securityLevel(k *spec.Kubernetes) string {
	level, _ := h.Keys.Read(defaultSecurity) // the step "keys" fails if the directory is unreadable
	return cmp.Or(k.PodSecurity, string(level))
}

// confines reports whether pods have no access to their host by default.
func (p plan) confines() bool { return p.security != "" && p.security != spec.Privileged }

// admission configures Pod Security admission (pod-security.admission.config.k8s.io/v1). The labels of a namespace
// override these defaults. A cluster without a level only warns of what baseline would refuse.
func (p plan) admission() object {
	return object{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
		"plugins": append([]any{object{"name": "PodSecurity", "configuration": object{
			"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
			"defaults": object{
				"enforce": cmp.Or(p.security, spec.Privileged), "warn": cmp.Or(p.security, spec.Baseline),
			},
			"exemptions": object{"namespaces": []string{"kube-system"}},
		}}}, p.policyPlugins()...),
	}
}

// findSecurity reports a cluster for which no level was chosen.
func (h *Host) findSecurity(_ context.Context, c *spec.Config, f *component.Faults) error {
	_, err := h.Keys.Read(accountKey) // arrives together with the default
	if h.Placement().Servers.Members().Has(h.ID) && err == nil && h.securityLevel(c.Kubernetes) == "" {
		f.Add("kubernetes-pod-security-off", "kubernetes", nil,
			"kubernetes.podSecurity is not set, so the role operator can become root on every host through a pod")
	}
	return nil
}
