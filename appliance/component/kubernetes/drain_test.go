package kubernetes

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"roost/appliance/component/kubernetes/kube"
)

// TestDrain locks a node with pods of every kind, and unlocks it.
func TestDrain(t *testing.T) {
	const owned = `"ownerReferences":[{"kind":"ReplicaSet"}]`
	pods := `{"items":[
		{"metadata":{"name":"web","namespace":"a",` + owned + `},"status":{"phase":"Running"}},
		{"metadata":{"name":"db","namespace":"a",` + owned + `},"status":{"phase":"Running"}},
		{"metadata":{"name":"old","namespace":"a",` + owned + `,"deletionTimestamp":"2026-01-01T00:00:00Z"},"status":{"phase":"Running"}},
		{"metadata":{"name":"alone","namespace":"a"},"status":{"phase":"Running"}},
		{"metadata":{"name":"agent","namespace":"a","ownerReferences":[{"kind":"DaemonSet"}]},"status":{"phase":"Running"}},
		{"metadata":{"name":"dns","namespace":"kube-system",` + owned + `},"spec":{"priorityClassName":"system-cluster-critical"}},
		{"metadata":{"name":"done","namespace":"a"},"status":{"phase":"Succeeded"}}]}`
	node := map[string]any{}
	cordonedByOthers := false
	var calls []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		switch {
		case r.Method == http.MethodPatch && r.URL.Path == "/api/v1/nodes/one":
			if err := json.Unmarshal(body, &node); err != nil ||
				r.Header.Get("Content-Type") != "application/merge-patch+json" {
				t.Errorf("patch %s: %v", body, err)
			}
		case r.URL.Path == "/api/v1/nodes/one" && cordonedByOthers:
			fmt.Fprint(w, `{"spec":{"unschedulable":true}}`)
		case r.URL.Path == "/api/v1/nodes/one":
			_ = json.NewEncoder(w).Encode(node)
		case r.Method == http.MethodGet && r.URL.Path == "/api/v1/pods":
			fmt.Fprint(w, pods)
		case r.Method == http.MethodGet:
			w.WriteHeader(http.StatusNotFound)
		default:
			calls = append(calls, r.Method+" "+strings.TrimPrefix(r.URL.Path, "/api/v1/namespaces/a/pods/"))
			if r.URL.Path == "/api/v1/namespaces/a/pods/db/eviction" {
				w.WriteHeader(http.StatusTooManyRequests)
				fmt.Fprint(w, `{"message":"it would violate the pod's disruption budget"}`)
			}
		}
	}))
	defer server.Close()
	client := kube.NewClient(server.URL, server.Client().Transport)
	none := func([]nodePod) (map[string]string, error) { return nil, nil }

	left, blocked, err := drain(t.Context(), client, "one", false, none)
	want := []string{
		"pod a/alone has no controller such as a Deployment, so nothing would start it again: delete it, or lock with --force",
		"pod a/db cannot be evicted: 429 it would violate the pod's disruption budget",
		"pod a/old is terminating", "pod a/web is terminating",
	}
	if err != nil || !reflect.DeepEqual(left, want) || !reflect.DeepEqual(blocked, want[:2]) {
		t.Errorf("left: %q, blocked: %q, %v", left, blocked, err)
	}
	if want := []string{"POST web/eviction", "POST db/eviction"}; !reflect.DeepEqual(calls, want) {
		t.Errorf("the cluster was asked for %q", calls)
	}
	calls = nil
	if _, _, err := drain(t.Context(), client, "one", true, none); err != nil ||
		!reflect.DeepEqual(calls, []string{"DELETE web", "DELETE db", "DELETE alone"}) {
		t.Errorf("forced: %q, %v", calls, err)
	}
	if err := uncordon(t.Context(), client, "one"); err != nil ||
		node["spec"].(map[string]any)["unschedulable"] != nil {
		t.Errorf("uncordoned: %v, %v", node, err)
	}
	cordonedByOthers = true
	node = nil
	_, _, err = drain(t.Context(), client, "one", false, none)
	if again := uncordon(t.Context(), client, "one"); err != nil || again != nil || node != nil {
		t.Errorf("a node that somebody else cordoned was changed: %v, %v, %v", node, err, again)
	}
	if left, _, err := drain(t.Context(), client, "unknown", false, none); err != nil || left != nil {
		t.Errorf("a node that is not in the cluster: %v, %v", left, err)
	}
}
