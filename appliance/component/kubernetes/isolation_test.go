package kubernetes

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

func TestIsolation(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"n","name":"db"}},
		{"metadata":{"namespace":"n","name":"agent"},"spec":{"tolerations":[{"operator":"Exists"}]}}]}`)
	const (
		other  = `{"key":"a","effect":"NoSchedule"}`
		fenced = other + `,{"key":"` + outOfService + `","value":"fenced","effect":"NoExecute"`
		admins = `{"key":"` + outOfService + `","value":"nodeshutdown","effect":"NoExecute"}`
	)
	for name, test := range map[string]struct {
		stage             api.State
		owner             string
		epoch             int // in the node's annotation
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
		c.put(nodePath("two"), fmt.Sprintf(`{"metadata":{"name":"two","resourceVersion":"7","labels":{%q:%q},
			"annotations":{%q:"%019d.0"}},"spec":{"taints":[%s]},
			"status":{"conditions":[{"type":"Ready","status":"True"}]}}`,
			hostLabel, test.owner, placementAnnotation, test.epoch, test.taints))
		statuses := []string{nodePath("two") + "/status", "/api/v1/namespaces/n/pods/agent/status"}
		for _, path := range statuses {
			c.put(path, "")
		}
		p, complete := servers("h1"), false
		p.Isolations = []api.Isolation{{Host: "h2", Name: "two", State: test.stage}}
		h.EpochOf, h.Complete = func(*api.Placement) int64 { return 2 }, func(api.Isolation) { complete = true }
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

func TestPodsThatALostLeaseFreezes(t *testing.T) {
	const claim = `"volumes":[{"persistentVolumeClaim":{"claimName":"nas"}}]`
	for name, test := range map[string]struct {
		owner, spec string
		frozen      bool
	}{
		"stateless":  {"ReplicaSet", "", false},
		"stateful":   {"StatefulSet", "", true},
		"claim":      {"ReplicaSet", claim, true},
		"daemon":     {"DaemonSet", claim, false},
		"tolerates":  {"StatefulSet", `"tolerations":[{"operator":"Exists"}]`, false},
		"for a time": {"StatefulSet", `"tolerations":[{"operator":"Exists","tolerationSeconds":5}]`, true},
		"not seen":   {"ReplicaSet", `"nodeName":""`, true},
	} {
		for _, class := range []string{"kubepods", "kubepods-burstable.slice/kubepods-burstable"} {
			e, p := &Enforcer{Root: t.TempDir()}, pod{}
			p.Spec.NodeName = "one"
			cgroup := filepath.Join(e.Root, "sys/fs/cgroup/kubepods.slice", class+"-pod0a_1b.slice")
			err := errors.Join(os.MkdirAll(cgroup, 0o700), json.Unmarshal(fmt.Appendf(nil,
				`{"metadata":{"uid":"0a-1b","ownerReferences":[{"kind":%q}]},"spec":{%s}}`, test.owner, test.spec), &p))
			e.exemptPods(map[string]pod{"n/p": p}, "one")
			registry := guarded.Registry{Root: e.Root}
			frozen := func() bool { b, _ := os.ReadFile(cgroup + "/cgroup.freeze"); return string(b) == "1" }
			if err := errors.Join(err, registry.Freeze()); err != nil || frozen() != test.frozen {
				t.Errorf("%s: frozen: %v, %v", name, frozen(), err)
			}
			err = errors.Join(registry.Exempt([]string{"0a-1b"}), registry.Thaw())
			if arming, _ := registry.List(); err != nil || frozen() || len(arming) > 0 {
				t.Errorf("%s: after the thaw: frozen: %v, registered: %v, %v", name, frozen(), arming, err)
			}
		}
	}
}
