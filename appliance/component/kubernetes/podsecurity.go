package kubernetes

import "roost/appliance/spec"

const admissionFile = "admission.conf"

// confines reports whether pods have no access to their host by default.
func (p plan) confines() bool { return p.security != spec.Privileged }

// admission configures Pod Security admission (pod-security.admission.config.k8s.io/v1). The labels of a namespace
// override these defaults.
func (p plan) admission() object {
	return object{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
		"plugins": append([]any{object{"name": "PodSecurity", "configuration": object{
			"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
			"defaults":   object{"enforce": p.security, "warn": p.security},
			"exemptions": object{"namespaces": []string{"kube-system"}},
		}}}, p.policyPlugins()...),
	}
}
