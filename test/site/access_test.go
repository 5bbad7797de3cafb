package site

import (
	"testing"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/componenttest"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/images"
)

// TestAccessOfSite turns the S3 gateway on, for the controller and for the site: operators are told of it, whatever
// the ids of other hosts are, and whatever those have.
func TestAccessOfSite(t *testing.T) {
	t.Parallel()
	for _, worker := range []string{"0worker", "zworker"} {
		s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "one"})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		disks := []spec.CephDisk{{Path: "/dev/vdb", Host: "controller"}}
		storage := spec.Components{Ceph: &spec.Ceph{Copies: 1, Disks: disks}}
		_, err = s.Update(t.Context(), func(tx *store.Tx) error {
			store.Sites().Put(tx, &api.Site{Schema: 1, Name: "lab", Controllers: []string{"https://10.77.0.2:7443"}})
			store.SetOperators(tx, map[images.Digest]string{"sha256:a": "ann admin"})
			for id, p := range map[string]api.Personality{"controller": "controller", worker: "worker"} {
				store.Hosts().Put(tx, &api.Host{Schema: 1, ID: id, Name: id, Personality: p, Phase: api.InService})
				store.Configs().PutAs(tx, id, &spec.Config{
					Schema: 1, Hostname: id,
					Shared: spec.Shared{Components: storage},
				})
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		configs := config.New(config.Config{Store: s, Host: "controller"})
		m := component.New(component.Config{
			Store: s, Site: configs.Components,
			Authorities: []component.Authority{ceph.Authority{Signer: componenttest.NewSigner(t)}},
		})
		by := store.Actor{Name: "operator/ann", Role: "admin"}
		endpoint := func(when, want string) {
			t.Helper()
			out, err := m.Access(t.Context(), by, component.Caller{Key: "sha256:a", Role: "admin"}, "ceph",
				&api.CredentialRequest{Schema: 1})
			if err != nil || string(out.Secrets["objects.endpoint"]) != want {
				t.Errorf("%s, beside host %s: %+v, %v", when, worker, out, err)
			}
		}
		endpoint("without a gateway", "")
		own, err := configs.Show(t.Context(), "controller")
		if err != nil {
			t.Fatal(err)
		}
		own.Ceph.Objects = true
		if _, err := configs.Change(t.Context(), by, "controller", own); err != nil {
			t.Fatal(err)
		}
		endpoint("with a gateway on the controller", "https://10.77.0.2:7480")
		site, err := configs.ShowSite(t.Context(), 0)
		if err != nil {
			t.Fatal(err)
		}
		site.Ceph.Objects = false
		if _, err := configs.ChangeSite(t.Context(), by, site); err != nil {
			t.Fatal(err)
		}
		endpoint("after the site gave it up", "")
	}
}
