package released

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/manager/config"
	"roost/appliance/manager/config/firewall"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// TestDefaultsMigrate migrates the stored site of each release, after all its hosts have committed this one.
func TestDefaultsMigrate(t *testing.T) {
	t.Run("first", func(t *testing.T) {
		dir := filepath.Join(unpack(t), "controller")
		checkMigration(t, filepath.Join(dir, "control"), identity(t, dir))
	})
	t.Run("returned", func(t *testing.T) {
		checkMigration(t, unpackFile(t, "returned.tar.zst"), identity(t, filepath.Join(unpack(t), "controller")))
	})
	for release, backup := range map[string]string{"second": "plain", "third": "site", "fourth": "site"} {
		t.Run(release, func(t *testing.T) {
			s := &storedSite{dir: unpackFile(t, release+".tar.zst")}
			checkMigration(t, s.restoreStore(t, backup), identity(t, s.path("controller-0")))
		})
	}
}

func checkMigration(t *testing.T, dir string, id *trust.Identity) {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{
		Dir: dir, Name: "controller", Existing: true,
		Unlock: func(keys map[string][]byte) ([]byte, error) {
			return trust.Unseal("site key", keys[trust.Fingerprint(id.Node.Public()).Hex()], id.Node)
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	configs := config.New(config.Config{
		Store: s, Host: id.Assignment.Host, Initial: &id.Assignment.Config, FormerDefaults: kubernetes.FormerDefaults,
	})
	migration := &config.Migration{
		Configs: configs, Firewalls: firewall.New(s, nil), TriesOrder: func(*store.Tx) bool { return false },
		Monotonic: func() time.Time { return time.Unix(1, 0) },
	}
	var former spec.Kubernetes
	reconcile := func(ensure func(context.Context) error) (hosts []*spec.Config, revision int64) {
		t.Helper()
		if err := ensure(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := s.View(t.Context(), func(tx *store.Tx) error {
			hosts = store.Configs().List(tx)
			revision = tx.Revision()
			former = kubernetes.FormerDefaults(tx)
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		return hosts, revision
	}
	if _, err := s.Update(t.Context(), commitAll); err != nil {
		t.Fatal(err)
	}
	before, _ := reconcile(configs.Ensure)
	after, once := reconcile(migration.Ensure)
	if _, twice := reconcile(migration.Ensure); twice != once {
		t.Errorf("the second migration writes revision %d after %d", twice, once)
	}
	for i, was := range before {
		is := after[i]
		if is.Validate() != nil || !is.SameLinks(was) || is.HasLegacyNetwork() || is.DiskEncryption == "" ||
			is.Firewall.IsEmpty() || !was.Firewall.IsEmpty() && !is.Firewall.Equal(was.Firewall) ||
			is.Kubernetes.WithSafeguards(former) != is.Kubernetes {
			t.Errorf("%s has %+v, and had %+v", was.Hostname, is, was)
		}
	}
}

// commitAll records that all hosts run this release, and have applied their configurations.
func commitAll(tx *store.Tx) error {
	for _, h := range store.Hosts().List(tx) {
		h.Level = images.CurrentLevel
		h.Software = api.Software{Running: h.Software.Running}
		h.NetworkTrial = false
		h.ConfigError = ""
		store.Hosts().Put(tx, h)
	}
	if update := store.Updates().Last(tx); update != nil {
		update.State = api.Done
		store.Updates().Put(tx, update)
	}
	return nil
}
