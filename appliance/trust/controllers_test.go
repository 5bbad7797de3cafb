package trust_test

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/trust"
	"roost/images"
)

// TestManyControllers: what one controller signs holds at every other one, and for machines.
func TestManyControllers(t *testing.T) {
	root, _ := site(t)
	machine, err := trust.NewKey(epoch)
	if err != nil {
		t.Fatal(err)
	}
	e := &api.Enrollment{}
	if err := machine.Requests(e); err != nil {
		t.Fatal(err)
	}
	request := &api.AuthorityRequest{Schema: 1, Host: "c1", Node: e.Request, Request: e.Authority, Proof: e.Proof}
	chain, err := root.Controller(request, machine.Fingerprint(), epoch)
	if err != nil {
		t.Fatal(err)
	}
	joined := &memory{files: map[string][]byte{}, left: -1}
	if err := machine.Save(
		joined, &api.Assignment{Schema: 3, Host: "c1", Root: root.RootPEM(), JoinAuthority: chain},
	); err != nil {
		t.Fatal(err)
	}
	id, err := trust.LoadIdentity(joined)
	if err != nil {
		t.Fatal(err)
	}
	second, err := id.OpenAuthority()
	if err != nil {
		t.Fatal(err)
	}

	worker, err := trust.NewKey(epoch)
	if err != nil {
		t.Fatal(err)
	}
	own, err := second.Node(worker.Node.Public(), "w1", "worker", epoch)
	if err != nil {
		t.Fatal(err)
	}
	if caller := trust.Identify(state(t, own), root.Root()); caller.Kind != "node" || caller.ID != "w1" {
		t.Errorf("another controller sees %+v", caller)
	}
	grant, err := second.Grant(&api.Assignment{
		Schema: 1, Site: "lab", Host: "w1", Root: root.RootPEM(), Certificate: own,
		Fingerprint: worker.Fingerprint(), Nonce: worker.Nonce,
	})
	if err != nil {
		t.Fatal(err)
	}
	pin := images.DigestOf(root.Root().Raw)
	if _, err := trust.Open(
		grant, trust.Expect{Root: pin, Key: worker.Fingerprint(), Nonce: worker.Nonce},
	); err != nil {
		t.Error(err)
	}
}
