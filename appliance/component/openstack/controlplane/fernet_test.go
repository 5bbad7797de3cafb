package controlplane

import (
	"slices"
	"testing"
	"time"

	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
)

// TestTokenKeys has a key for tokens be next for a month, then make them, and be read for one more.
func TestTokenKeys(t *testing.T) {
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	have := component.Secrets{}
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	files := func() (next, makes, made string) {
		t.Helper()
		if _, err := a.EnsureSecrets(have, openstacktest.Site(), now); err != nil {
			t.Fatal(err)
		}
		p := deployment.Plan{Secrets: map[string]string{}}
		for name, secret := range have {
			p.Secrets[name] = string(secret)
		}
		if err := checkTokenKeys(&p, now); err != nil {
			t.Error(err)
		}
		return fernetKey(&p, "fernet-keys/0"), fernetKey(&p, "fernet-keys/2"), fernetKey(&p, "fernet-keys/1")
	}
	next, makes, made := files()
	if want := []string{"fernet-keys/2026-09-23", "fernet-keys/2026-10-23", "fernet-keys/2026-11-22"}; !slices.Equal(
		openstack.TokenNames(have), want) {
		t.Errorf("got %q, want %q", openstack.TokenNames(have), want)
	}
	for range 3 {
		now = now.Add(openstack.TokenPeriod - 24*time.Hour)
		if a, b, c := files(); a != next || b != makes || c != made {
			t.Error("keys change too early")
		}
		now = now.Add(24 * time.Hour)
		a, b, c := files()
		if b != next || c != makes || a == next || a == makes || a == made || len(openstack.TokenNames(have)) != 3 {
			t.Errorf("keys did not move on: %q", openstack.TokenNames(have))
		}
		next = a
		makes = b
		made = c
	}
	// A site of before keys had days.
	have = component.Secrets{"fernet-keys/0": []byte("next"), "fernet-keys/1": []byte("makes")}
	if _, makes, made := files(); makes != "makes" || made != "next" {
		t.Errorf("tokens are made with %s, and were with %s", makes, made)
	}
}

// TestDated asks for newer keys when those at hand are too old, but not because this host's clock is ahead.
func TestDated(t *testing.T) {
	p := deployment.Plan{Secrets: map[string]string{}}
	day := time.Date(2026, 11, 22, 0, 0, 0, 0, time.UTC)
	if checkTokenKeys(&p, day) == nil {
		t.Error("content without keys")
	}
	for _, name := range []string{"2026-09-23", "2026-10-23", "2026-11-22"} {
		p.Secrets[openstack.TokenKeys+name] = "key"
	}
	for later, want := range map[time.Duration]bool{0: true, -time.Hour: true, openstack.TokenPeriod + time.Hour: true,
		openstack.TokenPeriod + 25*time.Hour: false} {
		if err := checkTokenKeys(&p, day.Add(later)); (err == nil) != want {
			t.Errorf("after %s: %v", later, err)
		}
	}
}
