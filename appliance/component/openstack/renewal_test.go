package openstack

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/images/durable"
)

// backdate makes the running units and the files below root a week older. The times of files lag by up to a tick of
// the kernel, so a file that is written right after the start of a unit would look older than that.
func (m *machine) backdate(t *testing.T, root string) {
	t.Helper()
	const week = 7 * 24 * time.Hour
	for unit, started := range m.running {
		m.running[unit] = started.Add(-week)
	}
	err := filepath.Walk(root, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return err
		}
		return os.Chtimes(path, time.Time{}, info.ModTime().Add(-week))
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestThreeYears looks at a controller once a week for three years: the certificate of the APIs is renewed long before
// its end, and the front shows the new one; the keys of tokens are rotated.
func TestThreeYears(t *testing.T) {
	now := time.Now()
	a, secrets := Authority{Signer: componenttest.NewSigner(t)}, component.Secrets{}
	m, root := &machine{running: map[string]time.Time{}}, t.TempDir()
	keys, err := durable.Open(filepath.Join(root, keyDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	h := &Controller{Placed: placed, Host: Host{
		Root: root, Machine: m, Keys: keys, Node: "controller-0", Now: func() time.Time { return now },
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			return a.Issue(secrets, controller(), &join, now)
		},
	}}
	certs, renewals, rotations := "", 0, map[string]bool{}
	for end := now.AddDate(3, 0, 0); now.Before(end); now = now.AddDate(0, 0, 7) {
		if _, err := a.EnsureSecrets(secrets, site(), now); err != nil {
			t.Fatal(err)
		}
		m.backdate(t, root)
		before := maps.Clone(m.running)
		for _, step := range flat(h.Steps(controller().Config)) {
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
			if m.running[unitFront].Equal(before[unitFront]) {
				t.Errorf("%s: the front goes on with the old certificate", now.Format(time.DateOnly))
			}
		}
		names := tokenNames(secrets)
		if rotations[names[len(names)-1]] = true; len(names) != 3 {
			t.Errorf("%s: the site has %d keys of tokens", now.Format(time.DateOnly), len(names))
		}
	}
	if renewals < 10 || renewals > 40 || len(rotations) < 30 {
		t.Errorf("%d renewals, %d keys of tokens", renewals, len(rotations))
	}
}
