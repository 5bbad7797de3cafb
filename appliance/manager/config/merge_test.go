package config

import (
	"reflect"
	"slices"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/store"
)

// TestRestoreKeepsNetwork restores backups from before a move, and from before the site had subnets.
func TestRestoreKeepsNetwork(t *testing.T) {
	ceph := func(network string) func(*spec.SiteConfig) {
		return func(c *spec.SiteConfig) {
			c.Ceph = &spec.Ceph{Copies: 1, Disks: []spec.CephDisk{{Path: "/dev/sdb"}}, Network: network}
		}
	}
	stages := []func(*town){
		func(*town) {},
		func(o *town) {
			o.wantOfSite(withSubnets(77), "")
			o.confirm("c", "w")
			o.wantOfSite(ceph("10.77.0.0/24"), "")
			o.wantOfSite(func(c *spec.SiteConfig) { c.Addresses = servers("10.77.0.10/24") }, "")
		},
		func(o *town) {
			o.wantOfSite(withSubnets(77, 78), "")
			own := o.changed("w", func(c *spec.Config) { c.SubnetAddresses["net78"] = "10.78.0.50" })
			if _, err := o.Change(t.Context(), ann, "w", own); err != nil {
				t.Fatal(err)
			}
			o.confirm("c", "w")
			o.wantOfSite(func(c *spec.SiteConfig) {
				withSubnets(78, 77)(c)
				ceph("10.78.0.0/24")(c)
				c.Addresses = servers("10.78.0.10/24")
				c.NTP = servers("10.0.0.1")
			}, "")
			o.update(func(tx *store.Tx) { store.SetURLs(tx, []string{"https://10.78.0.2:7443"}) })
			o.wantOfSite(withSubnets(78), "")
		},
	}
	after := func(stages []func(*town)) *town {
		o := newRack(t, "w")
		for _, stage := range stages {
			stage(o)
		}
		return o
	}
	now := after(stages)
	for n := 1; n < len(stages); n++ {
		backup := after(stages[:n])
		for range 30 { // a restored store continues above the current revision
			backup.update(func(tx *store.Tx) { tx.Audit(ann, "restore site", "site/lab", "") })
		}
		if err := now.store.View(t.Context(), func(tx *store.Tx) error {
			_, err := backup.Merge(t.Context(), tx, ann)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		for _, id := range []string{"c", "w"} {
			got := backup.has(id)
			want := now.has(id)
			if !got.SameLinks(want) || !slices.Equal(got.SiteAddresses, want.SiteAddresses) || got.NTP != nil ||
				(got.Ceph != nil) != (n > 1) || got.Ceph != nil && !reflect.DeepEqual(got.Ceph, want.Ceph) {
				t.Errorf("backup %d: host %s has %v", n, id, toDocument(got))
			}
		}
		backup.wantOfSite(withSubnets(78, 79), "")
		if got := backup.has("w").SubnetAddresses; got["net78"] != "10.78.0.50" || got["net79"] == "" {
			t.Errorf("backup %d: the host does not follow the site: %v", n, got)
		}
	}
}
