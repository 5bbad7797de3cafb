package trust_test

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// TestFleetOperatorAfterRollback reads the entry of a person of the fleet as the releases without the hub do. They must
// find no role in it, because the person may have a certificate of the site.
func TestFleetOperatorAfterRollback(t *testing.T) {
	d := newDesk(t)
	bob := person(t, "bob", "admin")
	for _, step := range []func(*store.Tx){
		func(tx *store.Tx) {
			d.manager.SetFleetOperators(tx, store.Actor{}, []api.Person{{Name: bob.Name, Key: bob.Key, Role: bob.Role}})
		},
		func(tx *store.Tx) { trust.Merge(tx, tx, store.Actor{}) },
	} {
		var site *api.Site
		_, err := d.store.Update(t.Context(), func(tx *store.Tx) error {
			step(tx)
			site = store.Sites().Get(tx, "site")
			return nil
		})
		name, rights, _ := trust.OperatorOf(site, bob.Fingerprint)
		role := rights.Role
		if err != nil || name != "fleet:bob" || role != "admin" {
			t.Fatalf("got %q with the role %q: %v", name, role, err)
		}
		entry := site.Operators[bob.Fingerprint]
		if words := strings.Fields(entry); len(words) != 2 || api.RoleRank(words[1]) != 0 {
			t.Errorf("a release without the hub accepts %q", entry)
		}
	}
}
