package kubernetes

import (
	"fmt"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes/kube"
)

func TestIsolation(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"n","name":"db"}},
		{"metadata":{"namespace":"n","name":"agent"},"spec":{"tolerations":[{"operator":"Exists"}]}}]}`)
	const (
		other  = `{"key":"a","effect":"NoSchedule"}`
		fenced = other + `,{"key":"` + kube.OutOfService + `","value":"fenced","effect":"NoExecute"`
		admins = `{"key":"` + kube.OutOfService + `","value":"nodeshutdown","effect":"NoExecute"}`
	)
	for name, test := range map[string]struct {
		stage             api.State
		owner             string
		epoch             int // epoch in the node's annotation
		taints, want      string
		deletes, complete bool
	}{
		"not cleared":     {api.Blocklisted, "h2", 1, other, "", false, false},
		"cleared":         {api.Evicting, "h2", 1, other, fenced, true, false},
		"successor":       {api.Evicting, "h3", 1, other, "", false, false},
		"late taint":      {api.Evicting, "h2", 10, other, "", false, false},
		"blocklisted":     {api.Lifting, "h2", 1, fenced + "}", "", false, false},
		"returned":        {api.Untainting, "h2", 1, fenced + "}", other + "]", true, true},
		"admin's taint":   {api.Untainting, "h2", 1, admins, admins + "]", false, true},
		"late untainting": {api.Untainting, "h2", 10, fenced + "}", "", false, false},
	} {
		c.put(kube.NodePath("two"), fmt.Sprintf(`{"metadata":{"name":"two","resourceVersion":"7","labels":{%q:%q},
			"annotations":{%q:"%019d.0"}},"spec":{"taints":[%s]},
			"status":{"conditions":[{"type":"Ready","status":"True"}]}}`,
			hostLabel, test.owner, placementAnnotation, test.epoch, test.taints))
		statuses := []string{kube.NodePath("two") + "/status", "/api/v1/namespaces/n/pods/agent/status"}
		for _, path := range statuses {
			c.put(path, "")
		}
		p := servers("h1")
		complete := false
		p.Isolations = []api.Isolation{{Host: "h2", Name: "two", State: test.stage}}
		h.EpochOf = func(*api.Placement) int64 { return 2 }
		h.Complete = func(api.Isolation) { complete = true }
		place(t, h, p)
		did := strings.Join(c.takeChanges(""), "\n")
		if strings.Contains(did, `"resourceVersion":"7"},"spec":{"taints":[`+test.want) != (test.want != "") ||
			strings.Contains(did, "pods/db") != test.deletes || strings.Contains(did, "pods/agent") ||
			complete != test.complete {
			t.Errorf("%s: complete: %v, after\n%s", name, complete, did)
		}
		for _, path := range statuses {
			if strings.Contains(c.get(path), "HostFenced") != (name == "cleared") {
				t.Errorf("%s: %s is %q", name, path, c.get(path))
			}
		}
	}
}
