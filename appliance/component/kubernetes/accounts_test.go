package kubernetes

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/access"
	"roost/appliance/spec"
)

// TestAccountBindings follows the bindings from release 0.4 through a demotion and a removal, and back.
func TestAccountBindings(t *testing.T) {
	h, _, c := newHostOf(t)
	follow(t, h)
	const local = rbacPath + "/namespaces/shop/rolebindings/"
	c.put("/api/v1/namespaces", `{"items":[{"metadata":{"name":"shop"}}]}`)
	c.put(rbacPath+"/rolebindings", `{"items":[]}`)
	subjects := func(path string) string {
		var b binding
		if err := json.Unmarshal([]byte(c.get(path)), &b); err != nil {
			t.Fatal(path, err)
		}
		var names []string
		for _, s := range b.Subjects {
			names = append(names, s.Kind+" "+strings.TrimPrefix(s.Name, "roost:"))
		}
		return strings.Join(names, ", ")
	}
	for _, step := range []struct {
		name                    string
		accounts                []api.KubernetesAccount
		admins, editors, viewer string
	}{
		{"0.4 leads", nil, "Group admin", "Group operator", "Group reader, Group operator"},
		{"updated", []api.KubernetesAccount{
			{User: "ann-1", Role: "admin", Name: "ann"}, {User: "bob-1", Role: "admin"},
			{User: "cy-1", Role: "operator", Name: "cy"},
		}, "Group account:ann-1, User ann, Group account:bob-1", "Group account:cy-1", "Group account:cy-1, User cy"},
		{"bob is demoted, and cy removed", []api.KubernetesAccount{
			{User: "ann-1", Role: "admin"}, {User: "bob-2", Role: "reader"},
		}, "Group account:ann-1", "", "Group account:bob-2"},
		{"0.4 leads again", nil, "Group admin", "Group operator", "Group reader, Group operator"},
	} {
		p := servers("h1")
		p.Accounts = &api.Accounts{Kubernetes: step.accounts}
		h.Placement = func() *api.Placement { return p }
		config := &spec.Config{}
		config.Kubernetes = &spec.Kubernetes{}
		if err := ensure(t, h, config); err != nil {
			t.Fatal(err)
		}
		name := editorsBinding
		if step.accounts == nil { // release 0.4 must manage each binding that its certificates match
			name = groupBinding
		}
		got := []string{subjects(rbacPath + "/clusterrolebindings/roost:admin"), subjects(local + name),
			subjects(rbacPath + "/clusterrolebindings/roost:reader")}
		if !slices.Equal(got, []string{step.admins, step.editors, step.viewer}) {
			t.Errorf("%s: got %q", step.name, got)
		}
		hosts := []*api.Host{{}, {}}
		h.Report(config, &hosts[1].ServiceStatus)
		for _, user := range []string{"ann-1", "bob-1", "bob-2"} {
			bound := slices.ContainsFunc(step.accounts, func(a api.KubernetesAccount) bool { return a.User == user })
			var binder component.Binder = Authority{}
			if lacks := binder.LacksAccount(hosts, api.Account{User: user}); lacks != (!bound && step.accounts != nil) {
				t.Errorf("%s: the cluster lacks %s: %v", step.name, user, lacks)
			}
		}
		c.put(rbacPath+"/rolebindings", `{"items":[`+c.get(local+name)+`]}`)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, name := range []string{groupBinding, editorsBinding} {
		if !slices.Contains(c.changes, "DELETE "+local+name+" ") {
			t.Errorf("%s remains after a change of release: %q", name, c.changes)
		}
	}
}

// TestCertificateNeedsAccount refuses a certificate that no binding would name.
func TestCertificateNeedsAccount(t *testing.T) {
	_, join, err := access.NewKubernetesRequest()
	if err != nil {
		t.Fatal(err)
	}
	by := component.Requester{Site: testSite(), Operator: "ann", Role: "reader", Placement: servers("h1")}
	if _, err := (Authority{}).Issue(found(t), by, &join, noon()); !api.Denied.In(err) {
		t.Errorf("got %v", err)
	}
}
