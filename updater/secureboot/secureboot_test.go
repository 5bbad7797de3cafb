package secureboot

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"roost/images"
	"roost/images/keys"
	"roost/images/uki"
	"roost/images/uki/authenticode"
	"roost/test/scenario"
)

// FuzzParse first checks the parsers with a real signature list and a real program.
func FuzzParse(f *testing.F) {
	dir := f.TempDir()
	created := keys.Init(dir, "Test")
	set, err := keys.Open(dir)
	if err != nil {
		f.Fatal(created, err)
	}
	signer, cert := set.SecureBootDB()
	own := []images.Digest{set.Signers().SecureBoot}
	db, _ := set.SignatureList(keys.DB)
	hashes := slices.Concat(make([]byte, 16), []byte{76, 0, 0, 0, 0, 0, 0, 0, 48, 0, 0, 0}, make([]byte, 48))
	if list, err := Certificates(append(hashes, db...)); len(list) != 3 || list[0] != own[0] {
		f.Errorf("db has %v, %v", list, err)
	}
	unsigned, _ := uki.Addon("amd64", "quiet")
	signed, _ := authenticode.Sign(unsigned, signer, cert)
	copied := os.CopyFS(dir, fstest.MapFS{
		"EFI/BOOT/BOOTX64.EFI": {Data: signed}, "EFI/Linux/a.efi.extra.d/b.addon.efi": {Data: signed},
		"EFI/Linux/torn.efi": {Data: signed[:600]}, "EFI/Linux/empty.efi": {}, "EFI/other.efi": {Data: unsigned},
	})
	loaders, kernels, err := Scan(os.DirFS(dir))
	if err := errors.Join(copied, err); err != nil || !slices.Equal(loaders, own) || !slices.Equal(kernels, own) {
		f.Errorf("the signers are %v and %v, %v", loaders, kernels, err)
	}
	f.Add(db)
	f.Add(signed)
	f.Fuzz(func(t *testing.T, data []byte) {
		_, _ = Certificates(data)
		sought, err := authenticode.Signer(bytes.NewReader(data))
		if read, failed := authenticode.Signer(bytes.NewBuffer(data)); read != sought || err != nil || failed != nil {
			t.Error(read, sought, errors.Join(err, failed))
		}
	})
}

func TestCheck(t *testing.T) {
	type ids = []images.Digest
	k := Keys{Enforced: true, KEK: ids{"kek"}, DB: ids{"old", "own"}, DBX: ids{"old"}}
	updates := []images.KeyUpdate{
		{Variable: "db", Certificate: "new", KEK: "kek"}, {Variable: "db", Certificate: "foreign", KEK: "other"},
	}
	shim := Keys{Enforced: true, MOK: ids{"own"}}
	for _, c := range []struct {
		keys   Keys
		signer images.Digest
		want   string
	}{
		{k, "own", "<nil>"}, {k, "new", "<nil>"}, {k, "running", "<nil>"}, {k, "old", "is revoked"},
		{k, "foreign", "not in db"}, {Keys{}, "foreign", "<nil>"}, {shim, "own", "<nil>"}, {shim, "new", "MokManager"},
	} {
		if got := fmt.Sprint(c.keys.Check(c.signer, "running", updates)); !strings.Contains(got, c.want) {
			t.Errorf("%s: got %s, want %s", c.signer, got, c.want)
		}
	}
}

// TestUpdatesKeepFilesBootable: whatever updates an accepted release has, it and all files boot after the allowed ones.
func TestUpdatesKeepFilesBootable(t *testing.T) {
	r := rand.New(rand.NewPCG(scenario.Seed(t), 0))
	pick := func(n int) []images.Digest { return []images.Digest{images.Digest(fmt.Sprint(r.IntN(n)))} }
	for range 5000 {
		f := Files{pick(4), pick(4), pick(4)}
		next := pick(6)
		k := Keys{Enforced: true, KEK: pick(2), DB: distinct(f.Loaders, f.Kernels, f.Rescue), DBX: []images.Digest{"5"}}
		updates := make([]images.KeyUpdate, 6)
		for i := range updates {
			updates[i] = images.KeyUpdate{Variable: "dbx"[:2+r.IntN(2)], Certificate: pick(6)[0], KEK: pick(2)[0]}
		}
		if k.Check(next[0], f.Kernels[0], updates) != nil {
			continue
		}
		for _, u := range k.Due(updates) {
			if u.Variable == "db" {
				k.DB = append(k.DB, u.Certificate)
			} else if f.CheckRevocation(u.Certificate, next[0]) == nil {
				k.DBX = append(k.DBX, u.Certificate)
			}
		}
		for _, id := range distinct(f.Loaders, f.Kernels, f.Rescue, next) {
			if !slices.Contains(k.DB, id) || slices.Contains(k.DBX, id) {
				t.Fatalf("%s does not boot with %+v", id, k)
			}
		}
	}
}
