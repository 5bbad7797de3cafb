package kubernetes

import (
	"encoding/json"
	"fmt"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

// TestPodStatus has the columns STATUS and RESTARTS of kubectl, for a pod with an init container and a sidecar.
func TestPodStatus(t *testing.T) {
	const (
		runs     = `{"ready": true, "state": {"running": {}}}`
		done     = `{"state": {"terminated": {"reason": "Completed"}}}`
		crashed  = `{"restartCount": 3, "state": {"terminated": {"reason": "Error", "exitCode": 1}}}`
		backsOff = `{"restartCount": 4, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}`
		waits    = `{"state": {"waiting": {"reason": "PodInitializing"}}}`
		setUp    = `{"name": "setup", "restartCount": 7, "state": {"terminated": {"reason": "Completed"}}}`
		sidecar  = `{"name": "proxy", "restartCount": 2, "started": true, "state": {"running": {}}}`
	)
	for _, c := range []struct{ inits, containers, condition, want string }{
		{"", runs, "Ready", "Running 0"},
		{"", crashed, "", "Error 3"},
		{"", runs + "," + backsOff + "," + crashed, "", "CrashLoopBackOff 7"},
		{"", `{"state": {"terminated": {"reason": "OOMKilled", "exitCode": 137}}}`, "", "OOMKilled 0"},
		{"", `{"state": {"terminated": {"exitCode": 2}}}`, "", "ExitCode:2 0"},
		{"", `{"state": {"terminated": {"exitCode": 137, "signal": 9}}}`, "", "Signal:9 0"},
		{"", done, "", "Completed 0"},
		{"", done + "," + runs, "Ready", "Running 0"},
		{"", done + "," + runs, "", "NotReady 0"},
		{"", done + "," + crashed, "", "Error 3"},
		{backsOff + "," + waits, waits, "", "Init:CrashLoopBackOff 4"},
		{crashed + "," + waits, waits, "", "Init:Error 3"},
		{setUp + "," + waits, waits, "", "Init:1/2 7"},
		{setUp + "," + sidecar, crashed, "Initialized", "Error 5"},
		{setUp + `, {"name": "proxy", "restartCount": 2, "state": {"waiting": {"reason": "CrashLoopBackOff"}}}`, runs,
			"Initialized", "Init:CrashLoopBackOff 2"},
	} {
		var p kube.Pod
		text := fmt.Sprintf(`{
			"spec": {"initContainers": [{"name": "setup"}, {"name": "proxy", "restartPolicy": "Always"}]},
			"status": {"phase": "Running", "initContainerStatuses": [%s], "containerStatuses": [%s],
			"conditions": [{"type": %q, "status": "True"}]}}`, c.inits, c.containers, c.condition)
		if err := json.Unmarshal([]byte(text), &p); err != nil {
			t.Fatal(err)
		}
		s := statusOf(&p)
		if got := fmt.Sprint(s.state, " ", s.restarts); got != c.want {
			t.Errorf("got %s, want %s, for %s", got, c.want, text)
		}
	}
}
