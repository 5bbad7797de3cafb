package kubernetes

import (
	"encoding/json"
	"strings"
	"testing"
)

// podsWithSecrets has the word hunter2 wherever users put secrets.
const podsWithSecrets = `{"items": [
{"metadata": {"namespace": "shop", "name": "a-ready"},
	"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}},
{"metadata": {"namespace": "shop", "name": "db-0", "labels": {"app": "db"}, "managedFields": [{"manager": "hunter2"}],
		"annotations": {"kubectl.kubernetes.io/last-applied-configuration": "hunter2"}},
	"spec": {"nodeName": "one", "fieldOfALaterVersion": "hunter2",
		"initContainers": [{"name": "setup", "command": ["hunter2"], "env": [{"name": "A", "value": "hunter2"}]}],
		"ephemeralContainers": [{"name": "debug", "args": ["hunter2"]}],
		"containers": [{"name": "db", "image": "postgres:17", "command": ["hunter2"], "args": ["hunter2"],
			"env": [{"name": "PGPASS", "value": "hunter2"}], "resources": {"limits": {"memory": "1Gi"}},
			"lifecycle": {"postStart": {"exec": {"command": ["hunter2"]}}},
			"livenessProbe": {"exec": {"command": ["hunter2"]}, "periodSeconds": 7},
			"readinessProbe": {"httpGet": {"path": "/?hunter2", "httpHeaders": [{"name": "A", "value": "hunter2"}]}}}],
		"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data-db-0"}},
			{"name": "share", "csi": {"volumeAttributes": {"a": "hunter2"}}}]},
	"status": {"phase": "Running", "containerStatuses": [{"name": "db", "restartCount": 3,
		"state": {"waiting": {"reason": "PostStartHookError", "message": "Exec lifecycle hook ([hunter2]) failed"}},
		"lastState": {"terminated": {"reason": "Error", "exitCode": 1, "message": "hunter2",
			"startedAt": null, "finishedAt": "2026-12-20T11:59:00Z"}}}]}}]}`

const eventsOfBothAPIs = `{"items": [
{"metadata": {"namespace": "shop", "name": "c"}, "reason": "Unhealthy",
	"message": "Liveness probe failed: command timed out: \"redis-cli -a hunter2 ping\" timed out after 1s"},
{"metadata": {"namespace": "shop", "name": "a", "annotations": {"a": "hunter2"}}, "reason": "BackOff",
	"involvedObject": {"kind": "Pod", "name": "db-0"}, "eventTime": null,
	"firstTimestamp": "2026-12-20T11:00:00Z", "lastTimestamp": "2026-12-20T11:30:00Z"},
{"metadata": {"namespace": "shop", "name": "b"}, "reason": "FailedScheduling", "firstTimestamp": null,
	"lastTimestamp": null, "eventTime": "2026-12-20T10:00:00.000001Z",
	"series": {"count": 9, "lastObservedTime": "2026-12-20T11:45:00.000001Z"}}]}`

// inOrder reports whether a text has these parts, one after the other.
func inOrder(text string, parts ...string) bool {
	for _, part := range parts {
		_, rest, found := strings.Cut(text, part)
		if !found {
			return false
		}
		text = rest
	}
	return true
}

func TestInspection(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	c.put("/api/v1/pods", podsWithSecrets)
	files := h.Inspect(t.Context(), wanted())
	if files[0].Error != "" || files[1].Error == "" || files[1].JSON != nil {
		t.Errorf("without events, the errors are %q and %q", files[0].Error, files[1].Error)
	}
	c.put("/api/v1/events", eventsOfBothAPIs)
	text, err := json.Marshal(h.Inspect(t.Context(), wanted()))
	if err != nil || strings.Contains(string(text), "hunter2") || !inOrder(string(text),
		"pods.json", "db-0", "postgres:17", "PGPASS", "1Gi", `"periodSeconds":7`, "data-db-0", `"restartCount":3`,
		"PostStartHookError", `"exitCode":1`, "a-ready", "events.json", "FailedScheduling", "BackOff",
		"Unhealthy") {
		t.Errorf("%v: %s", err, text)
	}
}

func TestLongListsAreCut(t *testing.T) {
	file := listFile("a.json", []string{"one", "two", "three"}, len(`["one","two"]`), nil)
	if string(file.JSON) != `["one","two"]` || !strings.Contains(file.Error, "only the first 2 of 3") {
		t.Errorf("got %s and %q", file.JSON, file.Error)
	}
}
