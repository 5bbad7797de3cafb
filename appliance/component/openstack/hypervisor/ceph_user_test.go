package hypervisor

import (
	"os/exec"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
)

func TestHookRenamesCephUser(t *testing.T) {
	const before = "<auth username='cinder'><auth username='cinder-1'><auth username='cinderella'>"
	const after = "<auth username='cinder-2'><auth username='cinder-2'><auth username='cinderella'>"
	for _, test := range []struct{ operation, daemon, want string }{
		{"migrate", "true", after}, {"restore", "true", after}, {"prepare", "true", ""}, {"migrate", "false", ""},
	} {
		script := strings.ReplaceAll(hookFile(&deployment.Plan{CephGeneration: 2}).Text, "/usr/bin/roostd", test.daemon)
		hook := exec.Command("sh", "-c", script, "qemu", "domain", test.operation)
		hook.Stdin = strings.NewReader(before)
		if out, err := hook.Output(); string(out) != test.want || (err == nil) != (test.daemon == "true") {
			t.Errorf("%+v: got %s, %v", test, out, err)
		}
	}
}
