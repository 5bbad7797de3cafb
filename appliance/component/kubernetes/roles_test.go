package kubernetes

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/component/kubernetes/kube"
)

// servers returns a placement of the hosts h1, h2 and so on, each with an optional state: "h2 joining". The first one
// is active.
func servers(list ...string) *api.Placement {
	p := &api.Placement{Schema: 1, Clustered: len(list) > 1}
	for _, text := range list {
		id, state, found := strings.Cut(text, " ")
		if !found {
			state = string(api.Joined)
		}
		n := int(id[1] - '0')
		p.Servers = append(p.Servers, api.Instance{Host: id, Name: []string{"one", "two", "three"}[n-1],
			Address: fmt.Sprint("10.77.0.", n+1), State: api.State(state)})
	}
	p.Active = p.Servers[0].Host
	return p
}

// place reconciles a host with a placement, and returns what it did and what it reports.
func place(t *testing.T, h *Agent, p *api.Placement) (string, api.KubernetesStatus) {
	t.Helper()
	m := h.Machine.(*fakeMachine)
	h.Placement = func() *api.Placement { return p }
	m.acts = nil
	if err := ensure(t, h, wanted()); err != nil {
		t.Fatal(err)
	}
	status := api.ServiceStatus{}
	h.Report(wanted(), &status)
	return strings.ReplaceAll(strings.Join(m.acts, ", "), ".service", ""), *status.Kubernetes
}

// takeChanges returns the merge patches and deletions since the last call, for paths with a prefix.
func (c *cluster) takeChanges(prefix string) (list []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	list = c.changes
	c.changes = nil
	return slices.DeleteFunc(list, func(change string) bool { return !strings.HasPrefix(change, prefix) })
}

// TestGrowth restarts only what needs leader election on the first server, and nothing for further ones.
func TestGrowth(t *testing.T) {
	h, _ := newHost(t)
	follow(t, h)
	if _, status := place(t, h, servers("h1")); status.LeaderElection || !status.APIServer {
		t.Errorf("the only server reports %+v", status)
	}
	did, status := place(t, h, servers("h1", "h2 joining"))
	want := "stop kube-scheduler, stop kube-controller-manager, start kube-controller-manager, start kube-scheduler"
	if did != want || !status.LeaderElection {
		t.Errorf("did %q, reports %+v", did, status)
	}
	h.status = api.KubernetesStatus{} // the daemon restarts
	if did, status := place(t, h, servers("h2", "h1", "h3")); did != "" || !status.LeaderElection {
		t.Errorf("did %q, reports %+v", did, status)
	}
}

// TestServerLifecycle takes a controller through all states of a server.
func TestServerLifecycle(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	for _, step := range []struct {
		state          string
		api, scheduler bool
	}{{"h3", false, false}, {"h1 joining", true, false}, {"h1", true, true}, {"h1 leaving", false, false}} {
		_, status := place(t, h, servers("h2", step.state))
		runs := func(unit string) bool { return !m.started[unit+".service"].IsZero() }
		if runs("kube-apiserver") != step.api || status.APIServer != step.api || !runs("kubelet") ||
			runs("kube-scheduler") != step.scheduler || runs("kube-controller-manager") != step.scheduler {
			t.Errorf("%s: runs %v, reports %+v", step.state, m.started, status)
		}
	}
	if c.get(dnsDeployment) != "" {
		t.Error("a server that does not coordinate applied the add-ons")
	}
}

// TestAPIOutage keeps a running host in service while the API is down, and ready if that is brief.
func TestAPIOutage(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	place(t, h, servers("h1", "h2", "h3"))
	setDown := func(down bool) {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.down = down
	}
	setDown(true)
	failed := 0
	for _, step := range h.Steps(wanted()) {
		if step.Check(t.Context()) != nil {
			failed++
			if !step.Serves(t.Context()) {
				t.Errorf("step %s takes the host out of service", step.Name)
			}
		}
	}
	if failed < 5 {
		t.Errorf("only %d steps need the API", failed)
	}
	h.FailoverTimeout = time.Minute
	r := &reconciler{Agent: h}
	steps := r.throughAPI([]component.Step{{Check: func(ctx context.Context) error {
		defer setDown(false)
		return r.apiReady(ctx)
	}}})
	if err := steps[0].Check(t.Context()); err != nil {
		t.Errorf("a failover is reported: %v", err)
	}
}

func TestProxyRoutes(t *testing.T) {
	for _, test := range []struct {
		placement *api.Placement
		want      string
	}{
		{servers("h1"), `[{"from":"127.0.0.1:6444","to":["127.0.0.1:6443"]}]`},
		{servers("h2", "h3 leaving"), `[{"from":"127.0.0.1:6444","to":["10.77.0.3:6443"]}]`},
		{servers("h2", "h1 joining"), `[{"from":"127.0.0.1:6444","to":["127.0.0.1:6443","10.77.0.3:6443"]},` +
			`{"from":"10.77.0.100:6443","to":["127.0.0.1:6443","10.77.0.3:6443"],"standby":true}]`},
	} {
		p := plan{host: "h1", node: "one", siteAddresses: []string{"10.77.0.100"}}
		p.place(test.placement, p.host, true)
		if got, err := json.Marshal(p.proxyRoutes()); err != nil || string(got) != test.want {
			t.Errorf("%+v: got %s, %v", test.placement.Servers, got, err)
		}
	}
}

// TestReadiness accepts a ready API server of the cluster, and no other.
func TestReadiness(t *testing.T) {
	_, _, c := newHostOf(t)
	_, _, other := newHostOf(t)
	check, err := Readiness(c.secrets, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := check(t.Context(), c.server.Listener.Addr().String()); err != nil {
		t.Error(err)
	}
	c.mu.Lock()
	c.down = true
	c.mu.Unlock()
	for _, c := range []*cluster{c, other} {
		if check(t.Context(), c.server.Listener.Addr().String()) == nil {
			t.Error("a server that is not ready, or of another cluster, is healthy")
		}
	}
}

// TestDepartures deletes the pods and the node of a forgotten host once it is blocklisted, and never a successor's.
func TestDepartures(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	c.put("/api/v1/pods", `{"items":[{"metadata":{"namespace":"shop","name":"db-0","uid":"p"}}]}`)
	for _, test := range []struct {
		state             api.State
		replaced          bool
		owner             string
		deletes, reported bool
	}{
		{api.Draining, false, "old", false, false},
		{api.Blocklisting, false, "old", false, false},
		{api.Removing, false, "old", true, true},
		{api.Removing, false, "", true, true},
		{api.Removing, false, "successor", false, true},
		{api.Removed, false, "old", true, true},
		{api.Removed, true, "", false, true},
	} {
		c.put(kube.NodePath("two"),
			`{"metadata":{"uid":"n","resourceVersion":"7","labels":{"roost/host":"`+test.owner+`"}}}`)
		p := servers("h1")
		p.Departures = []api.Departure{{Host: "old", Name: "two", State: test.state, Replaced: test.replaced}}
		_, status := place(t, h, p)
		var want []string
		if test.deletes {
			const options = ` {"apiVersion":"v1","gracePeriodSeconds":0,"kind":"DeleteOptions","preconditions":`
			want = []string{"DELETE /api/v1/namespaces/shop/pods/db-0" + options + `{"uid":"p"}}`,
				"DELETE /api/v1/nodes/two" + options + `{"resourceVersion":"7","uid":"n"}}`}
		}
		if got := c.takeChanges("DELETE"); !slices.Equal(got, want) || (status.Removed != nil) != test.reported {
			t.Errorf("%+v: did %q, reports %q", test, got, status.Removed)
		}
	}
}

// TestClaimNode adopts a node unless it is being removed, or belongs to a later host.
func TestClaimNode(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	place(t, h, servers("h2"))
	for _, test := range []struct {
		owner, joined string
		departure     api.State
		want          string
	}{
		{"", "", api.Removed, ""},
		{"old", "2020-01-01T00:00:00Z", api.Removed, ""},
		{"old", "2020-01-01T00:00:00Z", api.Blocklisting, "waiting for the removal"},
		{"old", "2200-01-01T00:00:00Z", api.Removed, ""}, // its clock was wrong
		{"h1", "", api.Removing, ""},
		{"next", "2200-01-01T00:00:00Z", api.Removed, "belongs to a later host"},
	} {
		c.put(kube.NodePath("one"), fmt.Sprintf(`{"metadata":{"labels":{%q:%q},"annotations":{%q:%q}}}`,
			hostLabel, test.owner, joinedAnnotation, test.joined))
		c.takeChanges("")
		r := &reconciler{Agent: h, plan: plan{node: "one", roles: roles{placement: &api.Placement{
			Departures: []api.Departure{{Host: "old", Name: "one", State: test.departure}},
		}}}}
		err := r.claimNode(t.Context())
		if claimed := len(c.takeChanges("PATCH")) > 0; claimed != (test.want == "") || claimed != (err == nil) ||
			err != nil && !strings.Contains(err.Error(), test.want) {
			t.Errorf("%+v: claimed %v, %v", test, claimed, err)
		}
	}
	if !m.started["kubelet.service"].IsZero() {
		t.Error("the kubelet of a replaced host runs its successor's pods")
	}
}

// TestForgottenServerYields stops its kubelet although its own API server fails, and regardless of the clocks.
func TestForgottenServerYields(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	place(t, h, servers("h1", "h2"))
	p, err := h.plan(wanted())
	if err != nil {
		t.Fatal(err)
	}
	c.put(kube.NodePath("one"), fmt.Sprintf(`{"metadata":{"labels":{%q:"h3"},"annotations":{%q:"1970",%q:"h0,h1"}}}`,
		hostLabel, joinedAnnotation, formerAnnotation))
	first := (&reconciler{Agent: h, plan: p}).localSteps(wanted())[0]
	if err := first.Check(t.Context()); err == nil || !m.started["kubelet.service"].IsZero() {
		t.Errorf("got %v, and the kubelet has run since %v", err, m.started["kubelet.service"])
	}
}

// TestAddonsDuringUpdate changes the add-ons only when no ready server has the release that applied them.
func TestAddonsDuringUpdate(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	p := servers("h1", "h2")
	run := func(image, other string) string {
		h.Image[0].Containers[1] = "roost.local/coredns:" + other
		c.put(kube.NodePath("two"), fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}},
			"status":{"conditions":[{"type":"Ready","status":"True"}]}}`, revisionAnnotation, h.addonRevision()))
		h.Image[0].Containers[1] = "roost.local/coredns:" + image
		place(t, h, p)
		_, applied, _ := strings.Cut(c.get(dnsDeployment), "roost.local/coredns:")
		return applied[:1]
	}
	// the coordinator's release, the other server's, and the result
	for _, step := range []string{"111", "211", "121", "211", "222", "122", "212", "111"} {
		if got := run(step[:1], step[1:2]); got != step[2:] {
			t.Fatalf("%s: release %s is applied", step, got)
		}
	}
}

// TestDNSReplicas follows the number of nodes, unless an admin has scaled the Deployment.
func TestDNSReplicas(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	place(t, h, servers("h1"))
	const witness = `{"spec":{"taints":[{"key":"roost/witness"}]}}`
	for _, test := range []struct {
		nodes      string
		have, want int // 0: no change
	}{{"{}", 1, 0}, {"{},{}", 1, 2}, {"{},{},{}", 2, 0}, {"{}," + witness, 1, 0}, {"{}", 2, 1}, {"{},{}", 5, 0}} {
		c.put("/api/v1/nodes", `{"items":[`+test.nodes+`]}`)
		c.put(dnsDeployment, fmt.Sprintf(`{"spec":{"replicas":%d}}`, test.have))
		var want []string
		if test.want > 0 {
			want = []string{fmt.Sprintf(`PATCH %s/scale {"spec":{"replicas":%d}}`, dnsDeployment, test.want)}
		}
		err := (&reconciler{Agent: h}).scaleDNS(t.Context())
		if got := c.takeChanges("PATCH " + dnsDeployment); err != nil || !slices.Equal(got, want) {
			t.Errorf("%+v: did %q, %v", test, got, err)
		}
	}
}

// TestKubeconfigWithoutSiteAddress names the active controller, and has a context for each other server.
func TestKubeconfigWithoutSiteAddress(t *testing.T) {
	by := component.Requester{Operator: "ann", Role: "admin", Placement: servers("h1", "h2", "h3 joining")}
	by.Account = &api.Account{User: "ann-1", Role: "admin"}
	by.Placement.Active = "h2"
	key, request, err := access.NewKubernetesRequest()
	if err != nil {
		t.Fatal(err)
	}
	out, err := (Authority{}).Issue(found(t), by, &request, noon())
	if err != nil || out.Address != "https://10.77.0.3:6443" {
		t.Fatalf("got %+v, %v", out, err)
	}
	text, err := access.Kubeconfig("edge", out, key)
	if err != nil || !strings.Contains(string(text), `"cluster": "edge-10.77.0.2"`) ||
		strings.Contains(string(text), "10.77.0.4") {
		t.Errorf("got %s, %v", text, err)
	}
}
