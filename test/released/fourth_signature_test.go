package released

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"path/filepath"
	"reflect"
	"testing"

	"roost/appliance/backup/provenance"
	"roost/appliance/backup/repository"
	"roost/appliance/trust"
)

// readOwnerAsFourth reads roost.owner as release 0.4 does: it checks the MAC, and ignores the new fields.
func (s *storedRepository) readOwnerAsFourth(t *testing.T) map[string]any {
	t.Helper()
	var envelope struct {
		Owner json.RawMessage
		MAC   []byte
	}
	var owner map[string]any
	err := json.Unmarshal(readFile(t, filepath.Join(s.from.Target.Directory, "roost.owner.f")), &envelope)
	if err == nil {
		err = json.Unmarshal(envelope.Owner, &owner)
	}
	mac := hmac.New(sha256.New, []byte(s.from.Password))
	mac.Write(envelope.Owner)
	if err != nil || !hmac.Equal(mac.Sum(nil), envelope.MAC) {
		t.Fatalf("release 0.4 would not accept roost.owner: %v", err)
	}
	maps.DeleteFunc(owner, func(name string, _ any) bool { return name == "signature" || name == "signer" })
	return owner
}

// TestFourthRepositoryIsSigned signs a repository of 0.4, as its site does at the next run. A rollback still reads it.
func TestFourthRepositoryIsSigned(t *testing.T) {
	s := openRepository(t, "shop")
	ctx := t.Context()
	before := s.readOwnerAsFourth(t)
	if signature, err := repository.ReadSignature(ctx, &s.from.Target, s.from.AsOf); signature != nil || err != nil {
		t.Fatalf("it has the signature %s, %v", signature, err)
	}
	site, err := trust.ParseSite(s.read(t, "site.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	authority, err := trust.OpenAuthority([]byte(site.Root), s.root)
	if err != nil {
		t.Fatal(err)
	}
	signature, err := provenance.Sign(s.from.Password, authority)
	if err != nil {
		t.Fatal(err)
	}
	r := s.open(t)
	defer r.Close(ctx)
	if err := r.Sign(ctx, s.from.Password, string(authority.Fingerprint()), signature); err != nil {
		t.Fatal(err)
	}
	signature, err = repository.ReadSignature(ctx, &s.from.Target, s.from.AsOf)
	if err == nil {
		_, err = provenance.Verify(signature, s.from.Password, &s.root.PublicKey)
	}
	if after := s.readOwnerAsFourth(t); err != nil || !reflect.DeepEqual(after, before) {
		t.Errorf("%v; roost.owner has %v, and had %v", err, after, before)
	}
}
