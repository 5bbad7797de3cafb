package controlplane

import (
	"context"
	"errors"
	"maps"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/images/durable"
)

// TestThreeYears looks at a controller once a week for three years: the certificate of the APIs is renewed long before
// its end, and the front shows the new one; the keys of tokens are rotated.
func TestThreeYears(t *testing.T) {
	now := time.Now()
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	secrets := component.Secrets{}
	m := &openstacktest.Machine{Running: map[string]time.Time{}}
	root := t.TempDir()
	keys, err := durable.Open(filepath.Join(root, deployment.KeyDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	h := &Agent{Placed: openstacktest.Placed, Part: deployment.Part{
		Root: root, Machine: m, Keys: keys, Node: "controller-0", Now: func() time.Time { return now },
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			return a.Issue(secrets, openstacktest.Controller(), &join, now)
		},
	}}
	certs := ""
	renewals := 0
	rotations := map[string]bool{}
	for end := now.AddDate(3, 0, 0); now.Before(end); now = now.AddDate(0, 0, 7) {
		if _, err := a.EnsureSecrets(secrets, openstacktest.Site(), now); err != nil {
			t.Fatal(err)
		}
		m.Backdate(t, root)
		before := maps.Clone(m.Running)
		for _, step := range openstacktest.Flatten(h.Steps(openstacktest.Controller().Config)) {
			if !slices.Contains([]string{"keys", "settings", "start front"}, step.Name) ||
				step.Check(t.Context()) == nil {
				continue
			}
			if err := errors.Join(step.Apply(t.Context()), step.Check(t.Context())); err != nil {
				t.Fatalf("%s: %s: %v", now.Format(time.DateOnly), step.Name, err)
			}
		}
		text, err := keys.Read("server.crt")
		if err != nil {
			t.Fatal(err)
		}
		chain, err := certificate.ParseChain(text)
		if err != nil || chain[0].NotAfter.Before(now.AddDate(0, 0, 21)) {
			t.Fatalf("%s: the certificate of the APIs ends too soon: %+v, %v", now.Format(time.DateOnly), chain, err)
		}
		if string(text) != certs {
			certs = string(text)
			renewals++
			if m.Running[UnitFront].Equal(before[UnitFront]) {
				t.Errorf("%s: the front goes on with the old certificate", now.Format(time.DateOnly))
			}
		}
		names := openstack.TokenNames(secrets)
		rotations[names[len(names)-1]] = true
		if len(names) != 3 {
			t.Errorf("%s: the site has %d keys of tokens", now.Format(time.DateOnly), len(names))
		}
	}
	if renewals < 10 || renewals > 40 || len(rotations) < 30 {
		t.Errorf("%d renewals, %d keys of tokens", renewals, len(rotations))
	}
}
