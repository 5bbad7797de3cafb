package released

import (
	"slices"
	"testing"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
	"roost/builder"
	"roost/images"
	"roost/images/depot"
	"roost/images/keys"
	"roost/recipes"
)

// openFourth opens the site and the hub in testdata/fourth.tar.zst, which release 0.4 (2dd47d63) wrote. It has all
// that [openThird] lists, and:
//
//   - in the site: a firewall, a pushed container image, a recovery key of worker-0, an endorsed release key, a
//     verification, the history of a host's configuration, and an order with a password;
//   - in the hub: a spare fleet key, a recovery key, and the planned site berlin-1 with its root key;
//   - in operator: those two keys, signing keys in a rotation, an archive of a release, and a recipe with its lock.
//
// To write the data again, in a checkout of 2dd47d63:
//
//	git apply fourth.patch
//	FOURTH=DIR go test ./test/site -run 'TestFourth$'
//	tar -C DIR --sort=name --owner=0 --group=0 --numeric-owner -I 'zstd -9 --long=27' -cf fourth.tar.zst .
func openFourth(t *testing.T) *storedSite {
	t.Helper()
	s := openFleet(t, "fourth.tar.zst", "127.36.0.")
	s.held = map[string][]string{"controller-0": {"firewall", "kubernetes"}} // it waited for its turn to try them
	trusted := s.answers.byPath["/v1/release-keys"].(map[string]any)
	trusted["items"] = slices.DeleteFunc(trusted["items"].([]any), func(key any) bool {
		return key.(map[string]any)["state"] == "built-in" // it is in the image
	})
	// The test's images have no declaration, so release 0.4 took them for older ones and added lines on that.
	secrets := s.answers.byPath["/v1/site/secrets"].(map[string]any)
	secrets["blockers"] = secrets["blockers"].([]any)[:1]
	secrets["effects"] = slices.Delete(secrets["effects"].([]any), 1, 2)
	return s
}

func TestFourthSite(t *testing.T) {
	s := openFourth(t)
	site := s.checkSite(t)
	checkRecoveryKey(t, site)
	s.checkPushedImage(t)
}

func TestFourthBackup(t *testing.T) { checkRecoveryKey(t, openFourth(t).checkBackup(t)) }

func TestFourthHub(t *testing.T) {
	s := openFourth(t)
	s.checkRootKey(t, s.checkFleet(t))
}

func TestFourthHubBackup(t *testing.T) {
	for _, key := range []string{"fleet.key", "spare.key"} {
		t.Run(key, func(t *testing.T) {
			s := openFourth(t)
			s.checkRootKey(t, s.checkHubBackup(t, key))
		})
	}
}

func checkRecoveryKey(t *testing.T, site *client.Client) {
	t.Helper()
	stored, err := site.RecoveryKeys(t.Context(), "worker-0")
	if err != nil || !slices.Equal(stored.Keys, []string{"recovery-secret"}) {
		t.Errorf("recovery keys: %+v, %v", stored, err)
	}
}

// checkPushedImage pulls all layers of the image as a host.
func (s *storedSite) checkPushedImage(t *testing.T) {
	t.Helper()
	worker, err := host.Connect(identity(t, s.path("worker-0")), nil)
	if err != nil {
		t.Fatal(err)
	}
	defer worker.Close()
	ref, err := name.ParseReference(s.network + "1:7443/apps.example/till:2")
	if err != nil {
		t.Fatal(err)
	}
	image, err := remote.Image(ref, remote.WithTransport(worker.Transport()))
	if err != nil {
		t.Fatal(err)
	}
	if err := validate.Image(image); err != nil {
		t.Error(err)
	}
}

// checkRootKey decrypts the root key of the planned site with the fleet's recovery key.
func (s *storedSite) checkRootKey(t *testing.T, admin *hubclient.Client) {
	t.Helper()
	listed, err := hubclient.Get[api.FleetSite](t.Context(), admin, "/v1/sites/berlin-1")
	if err != nil {
		t.Fatal(err)
	}
	admission, err := admin.Admission(&listed, "berlin-1")
	if err != nil {
		t.Fatal(err)
	}
	key, err := charter.RootKey(admission, s.key(t, "recovery.key"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := trust.OpenAuthority([]byte(admission.Root), key); err != nil {
		t.Error(err)
	}
}

// TestFourthKeys takes the signing keys through the rest of their rotation.
func TestFourthKeys(t *testing.T) {
	dir := unpackFile(t, "fourth.tar.zst") + "/operator/signing"
	open := func() *keys.Set {
		set, err := keys.Open(dir)
		if err != nil {
			t.Fatal(err)
		}
		return set
	}
	_, want, replaced := open().Rotation().Replaces(keys.DB)
	for range 3 {
		if err := open().Advance(); err != nil {
			t.Fatal(err)
		}
	}
	set := open()
	if got := images.DigestOf(set.Certificate(keys.DB).Raw); !replaced || got != want || set.Policy() == nil {
		t.Errorf("the certificate of db is %s, want %s, and a policy key", got, want)
	}
}

// TestFourthArchive copies a release from its archive, and checks each blob.
func TestFourthArchive(t *testing.T) {
	file := unpackFile(t, "fourth.tar.zst") + "/operator/edge-2.1.tar"
	archive, err := depot.Open(t.Context(), "archive:"+file, depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer archive.Close()
	r, err := archive.Get(t.Context(), "2.1")
	if err != nil {
		t.Fatal(err)
	}
	if err := depot.Export(t.Context(), file, depot.CopyOptions{}, r); err != nil {
		t.Error(err)
	}
}

// TestFourthLock checks that a recipe which includes all components still builds with its lock.
func TestFourthLock(t *testing.T) {
	b := builder.Builder{Shipped: recipes.FS()}
	_, l, err := b.LoadLocked(unpackFile(t, "fourth.tar.zst") + "/operator/all-in-one-2.yaml")
	if err != nil || len(l.Groups) == 0 {
		t.Errorf("lock: %v", err)
	}
}
