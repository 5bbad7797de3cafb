package kubernetes

import (
	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// This file renders the user's settings: kubelet limits, OpenID Connect authentication, and the audit policy.

const (
	authenticationFile = "authentication.conf"
	auditFile          = "audit.conf"
)

// overrideKubelet applies the configured overrides to the kubelet's configuration.
func overrideKubelet(settings kube.Object, k *spec.Kubelet) {
	if k == nil {
		return
	}
	if k.MaxPods > 0 {
		settings["maxPods"] = k.MaxPods
	}
	if k.ContainerLogMaxSize != "" {
		settings["containerLogMaxSize"] = k.ContainerLogMaxSize
	}
	if k.ContainerLogMaxFiles > 0 {
		settings["containerLogMaxFiles"] = k.ContainerLogMaxFiles
	}
	for signal, amount := range k.EvictionHard {
		settings["evictionHard"].(kube.Object)[signal] = amount
	}
}

// authentication returns the AuthenticationConfiguration (apiserver.config.k8s.io/v1). Users and groups get a prefix,
// so that an issuer cannot grant system:masters.
func authentication(o spec.OIDC) kube.Object {
	o = o.Defaults()
	issuer := kube.Object{"url": o.Issuer, "audiences": []string{o.Client}}
	if o.Authority != "" {
		issuer["certificateAuthority"] = o.Authority
	}
	return kube.Object{
		"apiVersion": "apiserver.config.k8s.io/v1", "kind": "AuthenticationConfiguration",
		"jwt": []any{kube.Object{
			"issuer": issuer,
			"claimMappings": kube.Object{
				"username": kube.Object{"claim": o.Username, "prefix": o.Prefix},
				"groups":   kube.Object{"claim": o.Groups, "prefix": o.Prefix},
			},
		}},
	}
}

// audit returns the audit policy (audit.k8s.io/v1).
func (p plan) audit() kube.Object {
	var rules []spec.AuditRule
	if p.spec.Audit != nil {
		rules = p.spec.Audit.Rules
	}
	if len(rules) == 0 {
		rules = defaultAuditRules()
	}
	return kube.Object{"apiVersion": "audit.k8s.io/v1", "kind": "Policy", "omitStages": []string{"RequestReceived"},
		"rules": rules}
}

// defaultAuditRules log changes and their authors. They omit the cluster's own writes (leases, events, node and pod
// status, objects that controllers derive), which are the majority and would flood the journal.
func defaultAuditRules() []spec.AuditRule {
	return []spec.AuditRule{
		{Level: "None", Verbs: []string{"get", "list", "watch"}},
		{Level: "None", UserGroups: []string{"system:nodes"}},
		{Level: "None", Users: []string{"system:apiserver", "system:kube-controller-manager", "system:kube-scheduler"}},
		{
			Level: "None", UserGroups: []string{"system:serviceaccounts:kube-system"},
			Verbs: []string{"create", "update", "patch"},
		},
		{Level: "None", Resources: []spec.AuditResource{
			{Resources: []string{"events"}},
			{Group: "events.k8s.io"},
			{Group: "coordination.k8s.io"},
			{Group: "authentication.k8s.io"},
			{Group: "authorization.k8s.io"},
		}},
		{Level: "Metadata"},
	}
}

// metricsAddress returns the address at which the controller manager, the scheduler and kube-proxy serve metrics.
func (p plan) metricsAddress() string {
	if p.spec.ExposeMetrics {
		return p.address
	}
	return "127.0.0.1"
}
