package networkpolicy

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/component/kubernetes/kube"
	"roost/appliance/linux/guarded"
)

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
			e := &Enforcer{Root: t.TempDir()}
			p := kube.Pod{}
			p.Spec.NodeName = "one"
			cgroup := filepath.Join(e.Root, "sys/fs/cgroup/kubepods.slice", class+"-pod0a_1b.slice")
			err := errors.Join(os.MkdirAll(cgroup, 0o700), json.Unmarshal(fmt.Appendf(nil,
				`{"metadata":{"uid":"0a-1b","ownerReferences":[{"kind":%q}]},"spec":{%s}}`, test.owner, test.spec), &p))
			e.exemptPods(map[string]kube.Pod{"n/p": p}, "one")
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
