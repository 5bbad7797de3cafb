package kubernetes

import (
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

const admissionFile = "admission.conf"

// confines reports whether pods have no access to their host by default.
func (p plan) confines() bool { return p.security != spec.Privileged }

// admission configures Pod Security admission (pod-security.admission.config.k8s.io/v1). The labels of a namespace
// override these defaults.
func (p plan) admission() kube.Object {
	return kube.Object{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AdmissionConfiguration",
		"plugins": append([]any{kube.Object{"name": "PodSecurity", "configuration": kube.Object{
			"apiVersion": "pod-security.admission.config.k8s.io/v1", "kind": "PodSecurityConfiguration",
			"defaults":   kube.Object{"enforce": p.security, "warn": p.security},
			"exemptions": kube.Object{"namespaces": []string{"kube-system"}},
		}}}, p.policyPlugins()...),
	}
}
