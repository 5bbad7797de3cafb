package provenance_test

import (
	"encoding/json"
	"slices"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/provenance"
	"roost/appliance/trust"
	"roost/images"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// FuzzVerify checks that nothing but the site's signature of a password is accepted for it.
func FuzzVerify(f *testing.F) {
	key := must(certificate.NewKey())
	own := must(certificate.NewKey())
	root := must(trust.NewRoot("harbour", key, time.Now()))
	chain := must(root.Intermediate(own.Public(), "host", time.Now()))
	controller := must(trust.OpenAuthority([]byte(chain+root.RootPEM()), own))
	signature := must(provenance.Sign("signed", controller))
	want := []images.Digest{controller.Fingerprint()}
	if got, err := provenance.Verify(signature, "signed", &key.PublicKey); err != nil || !slices.Equal(got, want) {
		f.Fatalf("got %+v, %v; want %+v", got, err, want)
	}
	f.Add(signature)

	// The root also signs the certificates of operators, who must not be able to sign.
	var byOperator map[string]any
	if err := json.Unmarshal(must(provenance.Sign("other", controller)), &byOperator); err != nil {
		f.Fatal(err)
	}
	byOperator["chain"] = must(root.Operator(own.Public(), "ann", time.Now()))
	f.Add(must(json.Marshal(byOperator)))

	f.Fuzz(func(t *testing.T, signature []byte) {
		if signer, err := provenance.Verify(signature, "other", &key.PublicKey); err == nil {
			t.Errorf("it accepts the signature of %+v", signer)
		}
	})
}
