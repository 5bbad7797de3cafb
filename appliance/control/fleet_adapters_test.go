package control

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/fleet"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestPasswordsInOrders applies orders in turn. The answer to an operator must not show whether a guess is right.
func TestPasswordsInOrders(t *testing.T) {
	db, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "a"})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	_, err = db.Update(t.Context(), func(tx *store.Tx) error {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Schema: 1, Revision: 1, Config: &spec.SiteConfig{Schema: 1}})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	configs := fleetConfigs{&Control{core: core{configs: config.New(config.Config{Store: db})}}}
	const proxy = `{"proxy": {"url": "http://proxy.example:3128", "username": "u", "password": `
	for _, order := range []struct {
		role, patch string
		denied      bool
	}{
		{"admin", proxy + `"right"}}`, false},
		{"operator", proxy + `"right"}}`, true},
		{"operator", proxy + `"wrong"}}`, true},
		{"operator", `{"ntp": ["time.example"]}`, false},
	} {
		have, err := configs.Show(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		want, err := fleet.Patched(have, []byte(order.patch))
		if err != nil {
			t.Fatal(err)
		}
		_, err = configs.Change(t.Context(), fleet.Actor{Name: "operator/ann", Role: order.role}, want, false)
		if order.denied && !api.Denied.In(err) || !order.denied && err != nil {
			t.Errorf("%+v: got %v", order, err)
		}
	}
}
