package spec

import (
	"strings"
	"testing"
)

func TestKubernetesSettings(t *testing.T) {
	rule := func(r AuditRule) Kubernetes { return Kubernetes{Audit: &ClusterAudit{Rules: []AuditRule{r}}} }
	for _, test := range []struct {
		spec Kubernetes
		want string // in the error; empty: none
	}{
		{Kubernetes{Kubelet: &Kubelet{}, Audit: &ClusterAudit{}}, ""},
		{Kubernetes{Kubelet: &Kubelet{
			MaxPods: 250, ContainerLogMaxSize: "20Mi", ContainerLogMaxFiles: 2, ShutdownGracePeriod: "1m30s",
			EvictionHard: map[string]string{
				"memory.available": "5%", "nodefs.available": "2Gi", "pid.available": "100",
			},
		}}, ""},
		{Kubernetes{PodMTU: 9000, Disable: []string{"dns", "loadBalancer"},
			Kubelet: &Kubelet{PodPidsLimit: 100, SystemReserved: &SystemReserved{Memory: "3Gi"}}}, ""},
		{Kubernetes{PodMTU: 576}, "1280 to 9216"},
		{Kubernetes{Disable: []string{"coredns"}}, "want one of dns, ingress"},
		{Kubernetes{Kubelet: &Kubelet{PodPidsLimit: -1}}, "100 to 4194304"},
		{Kubernetes{Kubelet: &Kubelet{SystemReserved: &SystemReserved{Memory: "1.5G"}}}, "such as 1536Mi"},
		{Kubernetes{Kubelet: &Kubelet{MaxPods: 251}}, "1 to 250"},
		{Kubernetes{Kubelet: &Kubelet{ContainerLogMaxSize: "10MB"}}, "such as 10Mi"},
		{Kubernetes{Kubelet: &Kubelet{ContainerLogMaxFiles: 1}}, "2 to 100"},
		{Kubernetes{Kubelet: &Kubelet{ShutdownGracePeriod: "10m"}}, "1s to 3m"},
		{Kubernetes{Kubelet: &Kubelet{ShutdownGracePeriod: "60"}}, "1s to 3m"},
		{Kubernetes{Kubelet: &Kubelet{EvictionHard: map[string]string{"memory": "1Gi"}}}, "memory.available"},
		{Kubernetes{Kubelet: &Kubelet{EvictionHard: map[string]string{"memory.available": "100%"}}}, "such as 200Mi"},

		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example/realms/a", Client: "site"}}, ""},
		{Kubernetes{OIDC: &OIDC{Issuer: "http://login.example", Client: "site"}}, "https URL"},
		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example?a", Client: "site"}}, "https URL"},
		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example"}}, "want the client"},
		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example", Client: "site", Authority: "x"}}, "in PEM"},
		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example", Client: "site", Prefix: "system:"}}, "choose another"},
		{Kubernetes{OIDC: &OIDC{Issuer: "https://login.example", Client: "site", Prefix: "roost:"}}, "choose another"},

		{rule(AuditRule{Level: "Request", Resources: []AuditResource{{Resources: []string{"pods/exec"}}}}), ""},
		{rule(AuditRule{Level: "None", NonResourceURLs: []string{"/healthz*", "*"}}), ""},
		{rule(AuditRule{Level: "metadata"}), "rule 1 of Kubernetes: want a level: None, Metadata"},
		{rule(AuditRule{Level: "None", NonResourceURLs: []string{"/*/a"}}), "only at their end"},
		{rule(AuditRule{Level: "None", NonResourceURLs: []string{"/a"}, Namespaces: []string{"b"}}), "two rules"},
		{rule(AuditRule{Level: "None", Resources: []AuditResource{{Group: "apps/v1"}}}), "without version"},
		{
			rule(AuditRule{Level: "None", Resources: []AuditResource{{ResourceNames: []string{"a"}}}}),
			"without resources",
		},
	} {
		err := test.spec.Validate(nil)
		if (err == nil) != (test.want == "") || err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: got %v, want %q", test.spec, err, test.want)
		}
	}
}
