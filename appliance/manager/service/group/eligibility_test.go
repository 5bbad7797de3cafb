package group

import "testing"

func TestAddressWithoutLink(t *testing.T) {
	w := newWorld("a", "b")
	if err := w.do(`configure {"addresses": ["192.0.2.5/24"]}`); err != nil {
		t.Fatal(err)
	}
	w.converge()
	w.node("a").status.Unlinked = w.node("a").Addresses
	w.reconcile()
	if in := w.record.Instances[0]; !in.Stop || in.Target != "b" {
		t.Errorf("the instance does not move: %s", w)
	}
}
