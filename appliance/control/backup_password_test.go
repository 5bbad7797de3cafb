package control

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/admin"
	"roost/appliance/store"
)

func TestBackupPasswordOutlastsTheArrivalOfCeph(t *testing.T) {
	for _, cephFirst := range []bool{false, true} {
		s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		s.Update(t.Context(), func(tx *store.Tx) error { store.Sites().PutAs(tx, "site", &api.Site{}); return nil })
		c := &core{store: s, components: component.New(component.Config{Store: s, Authorities: authorities(nil)})}
		if cephFirst {
			c.components.Secrets(t.Context(), "ceph")
		}
		before, err := c.backupPassword(t.Context())
		s.View(t.Context(), func(tx *store.Tx) error {
			if component.HasSecrets(tx, "ceph") != cephFirst {
				t.Error("the site has got secrets of Ceph")
			}
			return nil
		})
		secrets, _ := c.components.Secrets(t.Context(), "ceph")
		if after, _ := c.backupPassword(t.Context()); err != nil || len(before) < 32 || after != before ||
			(after == admin.BackupPassword(secrets)) != cephFirst {
			t.Errorf("with Ceph first %v, the password is short, has changed, or has another source: %v", cephFirst, err)
		}
	}
}
