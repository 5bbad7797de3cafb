package kubernetes

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

func replica(name, node, kind string, ready bool) (p nodePod) {
	p.Metadata.Name = name
	p.Metadata.Namespace = "a"
	p.Spec.Node = node
	p.Status.Phase = "Running"
	if kind != "" {
		p.Metadata.OwnerReferences = []podOwner{{Kind: kind, Name: "web", UID: kind, Controller: true}}
	}
	if ready {
		p.Status.Conditions = []kube.TimedCondition{{Type: "Ready", Status: "True"}}
	}
	return p
}

// TestMoveKeepsReplicasReady moves random controllers, whose pods end, appear and become ready after random delays.
func TestMoveKeepsReplicasReady(t *testing.T) {
	for seed := range uint64(500) {
		random := rand.New(rand.NewPCG(seed, 31))
		size := 1 + random.IntN(12)
		pods := []nodePod{replica("0", "one", "ReplicaSet", true)}
		for len(pods) < size {
			node := []string{"one", "two"}[random.IntN(2)]
			pods = append(pods, replica(fmt.Sprint(len(pods)), node, "ReplicaSet", true))
		}
		g := &replicas{}
		missing := 0
		for n := size; ; n++ {
			evict, waits := g.next(pods, "one", time.Now())
			ready := 0
			local := 0
			for i, p := range pods {
				accepted := random.IntN(3) > 0 // by a disruption budget
				if accepted && slices.ContainsFunc(evict, func(e nodePod) bool { return e.String() == p.String() }) {
					pods[i].Metadata.Deleted = "now"
					missing++
				}
				if pods[i].serves() {
					ready++
				}
				if p.Spec.Node == "one" {
					local++
				}
			}
			done := len(evict)+len(waits) == 0
			if ready < size-max(1, size/4) || done && (ready < size || local > 0) || n > 10000 {
				t.Fatalf("seed %d, step %d: %d of %d ready, %d on the node, done %v", seed, n, ready, size, local, done)
			}
			if done {
				break
			}
			switch i := random.IntN(len(pods) + 1); {
			case i == len(pods) && missing > 0:
				pods = append(pods, replica(fmt.Sprint(n), "two", "ReplicaSet", false))
				missing--
			case i == len(pods):
			case pods[i].Metadata.Deleted != "":
				pods = slices.Delete(pods, i, i+1)
			default:
				pods[i] = replica(pods[i].Metadata.Name, pods[i].Spec.Node, "ReplicaSet", true)
			}
		}
	}
}

// TestMoveGivesUpOnPodsThatFitNowhere also checks which pods are evicted at all.
func TestMoveGivesUpOnPodsThatFitNowhere(t *testing.T) {
	pods := []nodePod{
		replica("web-1", "one", "ReplicaSet", true), replica("web-2", "one", "ReplicaSet", true),
		replica("agent", "one", "DaemonSet", true), replica("job", "one", "Job", true),
		replica("bare", "one", "", true),
	}
	var calls []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method != http.MethodGet:
			calls = append(calls, path.Base(strings.TrimSuffix(r.URL.Path, "/eviction")))
		case strings.HasSuffix(r.URL.Path, "/pods"):
			_ = json.NewEncoder(w).Encode(kube.Object{"items": pods})
		default:
			fmt.Fprintf(w, `{"spec":{"unschedulable":%v}}`, len(calls) > 0)
		}
	}))
	defer server.Close()
	client := kube.NewClient(server.URL, server.Client().Transport)
	m := &move{at: time.Now(), groups: map[string]*replicas{}}
	step := func(want string) {
		t.Helper()
		left, err := m.step(t.Context(), client, client, "one")
		if got := fmt.Sprint(calls, left); err != nil || got != want {
			t.Errorf("got  %s, %v\nwant %s", got, err, want)
		}
	}
	step("[one web-1] [pod a/web-1 is terminating]")
	pods[0] = replica("web-3", "", "ReplicaSet", false)
	pods[0].Status.Conditions = []kube.TimedCondition{{Type: "PodScheduled", Status: "False"}}
	step("[one web-1] [ReplicaSet web in a has 1 of 2 pods ready]")
	m.at = m.at.Add(stuckGrace)
	step("[one web-1] []")
}

// TestMoveWaitsForStartingReplica begins a move while the replica of the previous host is not ready again.
func TestMoveWaitsForStartingReplica(t *testing.T) {
	now := time.Now()
	pods := []nodePod{replica("web-1", "one", "ReplicaSet", true), replica("web-2", "two", "ReplicaSet", false)}
	pods[1].Status.Conditions = []kube.TimedCondition{{Type: "Ready", Status: "False", Since: now}}
	if evict, waits := new(replicas).next(pods, "one", now); len(evict) > 0 || len(waits) == 0 {
		t.Errorf("evicts %v, and waits for %q", evict, waits)
	}
	if evict, _ := new(replicas).next(pods, "one", now.Add(time.Hour)); len(evict) == 0 {
		t.Error("a replica that never becomes ready holds the move back")
	}
}

// TestMoveNeedsUsableNode does not count a node that would refuse the evicted pods.
func TestMoveNeedsUsableNode(t *testing.T) {
	const (
		ready   = `{"status":{"conditions":[{"type":"Ready","status":"True"}]}}`
		lost    = `{"status":{"conditions":[{"type":"Ready","status":"Unknown"}]}}`
		tainted = `{"spec":{"taints":[{"key":"roost/witness","effect":"NoSchedule"}]},
			"status":{"conditions":[{"type":"Ready","status":"True"}]}}`
	)
	for _, test := range []struct {
		nodes, more      string
		onlyServer, want bool
	}{
		{tainted + "," + ready, "", true, true},
		{tainted + "," + lost, "", false, false},
		{tainted, "more", false, true},
		{tainted, "more", true, false},
	} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"metadata":{"continue":%q},"items":[%s]}`, test.more, test.nodes)
		}))
		client := kube.NewClient(server.URL, server.Client().Transport)
		got, err := hasOtherNode(t.Context(), client, "one", test.onlyServer)
		server.Close()
		if err != nil || got != test.want {
			t.Errorf("%+v: got %v, %v", test, got, err)
		}
	}
}

// TestMoveLeavesReplacementOnNode evicts a pod only once if it tolerates the cordon, or names its node.
func TestMoveLeavesReplacementOnNode(t *testing.T) {
	g := &replicas{}
	now := time.Now()
	if evict, _ := g.next([]nodePod{replica("db-0", "one", "StatefulSet", true)}, "one", now); len(evict) != 1 {
		t.Fatalf("evicts %v", evict)
	}
	for _, ready := range []bool{false, true} {
		replacement := replica("db-0", "one", "StatefulSet", ready)
		replacement.Metadata.UID = "next"
		if evict, waits := g.next([]nodePod{replacement}, "one", now); len(evict) > 0 || (len(waits) == 0) != ready {
			t.Errorf("ready %v: evicts %v, and waits for %q", ready, evict, waits)
		}
	}
}
