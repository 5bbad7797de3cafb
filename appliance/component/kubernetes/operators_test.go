package kubernetes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/spec"
)

// TestEditable closes each namespace through which an operator would reach a host or the rights of an admin.
func TestEditable(t *testing.T) {
	const (
		account = `[{"kind":"ServiceAccount","name":"a","namespace":"shop"}]`
		all     = `{"apiGroups":["*"],"resources":["*"],"verbs":["*"]}`
	)
	core := func(resource, verb string) string {
		return `{"apiGroups":[""],"resources":["` + resource + `"],"verbs":["` + verb + `"]}`
	}
	for name, test := range map[string]struct {
		level, pod, boundIn, subjects, rule string
		want                                bool
	}{
		"plain":            {want: true},
		"restricted":       {level: "restricted", want: true},
		"privileged":       {level: "privileged"},
		"host path":        {pod: `"volumes":[{"hostPath":{"path":"/"}}]`},
		"host processes":   {pod: `"hostPID":true`},
		"debug container":  {pod: `"ephemeralContainers":[{"securityContext":{"privileged":true}}]`},
		"capability":       {pod: `"containers":[{"securityContext":{"capabilities":{"add":["SYS_ADMIN"]}}}]`},
		"usual capability": {pod: `"containers":[{"securityContext":{"capabilities":{"add":["KILL"]}}}]`, want: true},
		"cluster-admin":    {subjects: account, rule: all},
		"as a user":        {subjects: `[{"kind":"User","name":"system:serviceaccount:shop:a"}]`, rule: all},
		"as a group":       {subjects: `[{"kind":"Group","name":"system:serviceaccounts:shop"}]`, rule: all},
		"a person":         {subjects: `[{"kind":"User","name":"ann"}]`, rule: all, want: true},
		"lists all pods":   {subjects: account, rule: core("pods", "list"), want: true},
		"kubelet API":      {subjects: account, rule: core("nodes/proxy", "get")},
		"volumes":          {subjects: account, rule: core("persistentvolumes", "create")},
		"foreign secrets":  {boundIn: "kube-system", subjects: account, rule: core("secrets", "get")},
		"own secrets":      {boundIn: "shop", subjects: account, rule: core("secrets", "*"), want: true},
		"own labels":       {boundIn: "shop", subjects: `[{"kind":"ServiceAccount","name":"a"}]`, rule: all},
		"binds any role": {boundIn: "shop", subjects: account,
			rule: `{"apiGroups":["` + rbacGroup + `"],"resources":["clusterroles"],"verbs":["bind"]}`},
	} {
		var p kube.Pod
		var rules []permission
		b := binding{Metadata: kube.Meta{Namespace: test.boundIn}}
		for text, into := range map[string]any{
			`{"metadata":{"namespace":"shop"},"spec":{` + test.pod + `}}`: &p,
			`[` + test.rule + `]`: &rules,
			`{"subjects":[` + strings.Trim(test.subjects, "[]") + `]}`: &b,
		} {
			if err := json.Unmarshal([]byte(text), into); err != nil {
				t.Fatal(name, err)
			}
		}
		got, err := editable([]kube.Namespace{
			{Metadata: kube.Meta{Name: "shop", Labels: map[string]string{enforceLabel: test.level}}},
			{Metadata: kube.Meta{Name: "default"}}, {Metadata: kube.Meta{Name: "kube-system"}},
		}, map[string]kube.Pod{"p": p}, []binding{b}, func(*binding) ([]permission, error) { return rules, nil })
		if err != nil || got["shop"] != test.want || !got["default"] || got["kube-system"] {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}

// TestPodSecurity enforces baseline in a new cluster. One without the marker is unchanged until it has a level.
func TestPodSecurity(t *testing.T) {
	for _, test := range []struct {
		old              bool
		setting, enforce string
	}{
		{false, "", "baseline"}, {false, "privileged", "privileged"},
		{true, "", "privileged"}, {true, "restricted", "restricted"},
	} {
		h, m, c := newHostOf(t)
		follow(t, h)
		if test.old {
			delete(c.secrets, securityMarker)
			if added, err := (Authority{}).EnsureSecrets(c.secrets, testSite(), noon()); added || err != nil {
				t.Fatalf("an existing cluster gets a default: %v", err)
			}
		}
		c.put("/api/v1/namespaces", `{"items":[{"metadata":{"name":"shop"}},{"metadata":{"name":"kube-system"}}]}`)
		config := &spec.Config{
			Shared: spec.Shared{
				Components: spec.Components{Kubernetes: &spec.Kubernetes{PodSecurity: test.setting}},
			},
		}
		if err := ensure(t, h, config); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(m.root, runDir, admissionFile))
		if err != nil || !strings.Contains(string(text), `"enforce": "`+test.enforce+`"`) {
			t.Errorf("%+v: admission is %s, %v", test, text, err)
		}
		everywhere := strings.Contains(c.get(rbacPath+"/clusterrolebindings/roost:operator"), `"kind":"Group"`)
		inShop := c.get(rbacPath+"/namespaces/shop/rolebindings/"+groupBinding) != ""
		inSystem := c.get(rbacPath+"/namespaces/kube-system/rolebindings/"+groupBinding) != ""
		if open := test.enforce == "privileged"; everywhere != open || inShop == open || inSystem {
			t.Errorf("%+v: operators edit everywhere %v, shop %v, kube-system %v", test, everywhere, inShop, inSystem)
		}
		if n := strings.Count(strings.Join(m.acts, "\n"), "start kube-apiserver"); n != 1 {
			t.Errorf("%+v: the API server started %d times", test, n)
		}
	}
}
