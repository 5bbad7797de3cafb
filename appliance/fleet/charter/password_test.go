package charter_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/spec/patch"
	"roost/appliance/trust"
	"roost/images"
)

func TestSealedPasswords(t *testing.T) {
	newRoot := func() *trust.Authority { return must(trust.NewRoot("shop", must(certificate.NewKey()), time.Now())) }
	root := newRoot()
	caKey := must(certificate.NewKey())
	key := must(certificate.NewKey())
	chain := must(root.Intermediate(caKey.Public(), "host", time.Now())) + root.RootPEM()
	controller := must(trust.OpenAuthority([]byte(chain), caKey))
	site := &api.Admission{Root: root.RootPEM()}
	signedBy := func(by *trust.Authority) *api.SealingKey {
		public := trust.ShowKey(&key.PublicKey)
		signature := must(by.Sign(api.SealingKeySignature, []byte(public)))
		return &api.SealingKey{Key: public, Signature: signature.Signature, Chain: signature.Chain}
	}
	config := must(patch.Parse([]byte(`{"proxy": {"url": "http://a.example", "password": "secret"},
		"network": {"ethernets": {"eno1": {"auth": {"client-key": "secret", "client-key-password": "secret"}}}},
		"openstack": {"images": {"a": {"url": "https://ann:secret@c.example/a?signature=secret"}}},
		"kubernetes": {"registries": [{"name": "b.example", "password": "secret"}]}}`)))
	_, passwords := charter.Redact(config)
	order := &api.SiteOrder{}
	if err := charter.Seal(order, config, signedBy(controller), site, nil); err != nil {
		t.Fatal(err)
	}
	if bytes.Contains(order.Config, []byte("secret")) || len(passwords) != 5 {
		t.Errorf("the hub can read %s", order.Config)
	}
	private := must(trust.EncodeKey(key))
	if text := must(charter.Unseal(order, private)); strings.Count(string(text), "secret") != 6 {
		t.Errorf("the site gets %s", text)
	}

	former := *order
	former.Config = bytes.Replace(order.Config, []byte("(redacted)@"), []byte("ann:secret@"), 1)
	if _, err := charter.Unseal(&former, private); err != nil || bytes.Equal(former.Config, order.Config) {
		t.Errorf("an order of release 0.4: %v", err)
	}

	if charter.Seal(&api.SiteOrder{}, config, signedBy(newRoot()), site, nil) == nil {
		t.Error("sealed for a key of the hub's choice")
	}
	retired := []images.Digest{controller.Fingerprint()}
	if charter.Seal(&api.SiteOrder{}, config, signedBy(controller), site, retired) == nil {
		t.Error("sealed for the key of a retired controller")
	}
	if _, err := charter.Unseal(order, must(trust.EncodeKey(caKey))); !api.Invalid.In(err) {
		t.Errorf("with another key: %v", err)
	}
	order.Config = bytes.ReplaceAll(order.Config, []byte("a.example"), []byte("thief.example"))
	if _, err := charter.Unseal(order, private); !api.Invalid.In(err) {
		t.Errorf("with another server: %v", err)
	}
	if bytes.Equal(must(charter.PasswordTag(key, "a", passwords)), must(charter.PasswordTag(caKey, "a", passwords))) {
		t.Error("another person can compute the tag")
	}
}
