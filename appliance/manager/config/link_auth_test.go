package config

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"math/big"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	setting "roost/appliance/spec/document"
	"roost/appliance/store"
	"roost/images"
	"roost/test/scenario"
)

// serverCA returns the same certificate at each call.
func serverCA() string {
	key := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(1)}
	cert, _ := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key) // its inputs are valid
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}))
}

func peap(password string) *spec.Auth {
	return &spec.Auth{KeyManagement: "802.1x", Method: "peap", Identity: "host", Password: password, CA: serverCA()}
}

// eapTLS returns settings with a new certificate that is valid for some days.
func eapTLS(t *testing.T, days int) *spec.Auth {
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(0, 0, days)}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	return &spec.Auth{
		KeyManagement: "802.1x", Method: "tls", Identity: "host", CA: serverCA(),
		Certificate: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert})),
		Key:         string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})),
	}
}

func withAuth(a *spec.Auth) *spec.Config {
	return &spec.Config{Hostname: "w", Shared: spec.Shared{Network: &spec.Network{
		Ethernets: map[string]spec.Ethernet{"eno1": {Auth: a, LinkSettings: spec.LinkSettings{DHCP4: true}}},
	}}}
}

// newSecuredRack returns a site whose hosts have a supplicant.
func newSecuredRack(t *testing.T) *town {
	o := newRack(t, "w")
	for _, id := range []string{"c", "w"} {
		o.observe(id, func(h *api.Host) {
			h.Software.Running = &api.Release{Declaration: images.Declare([]images.Component{{Name: "8021x"}})}
		})
	}
	return o
}

func TestAuthRefused(t *testing.T) {
	o := newSecuredRack(t)
	other := eapTLS(t, 90)
	for want, change := range map[string]func(*spec.Auth){
		"key-management: want 802.1x":      func(a *spec.Auth) { a.KeyManagement = "eap" },
		"method: want tls":                 func(a *spec.Auth) { a.Method = "leap" },
		"identity: want one line":          func(a *spec.Auth) { a.Identity = "a\n}" },
		"phase2-auth: want one of":         func(a *spec.Auth) { *a = *peap("p"); a.Phase2 = "PAP" },
		"32 hexadecimal digits":            func(a *spec.Auth) { a.Password = "hash:secret" },
		"ca-certificate: want certificate": func(a *spec.Auth) { a.CA = "/etc/ssl/ca.pem" },
		"certificates without keys":        func(a *spec.Auth) { a.Certificate = a.Key + a.Certificate },
		"instead of a file name":           func(a *spec.Auth) { a.Key = "/etc/ssl/secret.pem" },
		"is not the key of":                func(a *spec.Auth) { a.Key = other.Key },
		"without ca-certificate":           func(a *spec.Auth) { a.CA = "" },
		"want the client-key":              func(a *spec.Auth) { a.Key = "" },
		"want the password":                func(a *spec.Auth) { a.Method = "ttls" },
		"add client-key-password": func(a *spec.Auth) {
			a.Key = strings.ReplaceAll(a.Key, "PRIVATE", "ENCRYPTED PRIVATE")
		},
	} {
		a := eapTLS(t, 90)
		change(a)
		_, err := o.Change(t.Context(), ann, "w", withAuth(a))
		if got := fmt.Sprint(err); !strings.Contains(got, want) || strings.Contains(got, "secret") {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	o.update(func(tx *store.Tx) {
		err := o.Connect(tx, &api.Host{}, &spec.Config{}, &spec.HostNetwork{Network: withAuth(other).Network})
		if !strings.Contains(fmt.Sprint(err), "once the host is installed") {
			t.Errorf("in an approval: %v", err)
		}
	})
	if _, err := o.Change(t.Context(), store.Actor{Role: "operator"}, "w", withAuth(other)); !api.Denied.In(err) {
		t.Errorf("as an operator: %v", err)
	}
	o.observe("w", func(h *api.Host) { h.Software.Running.Declaration = images.Declare(nil) })
	if _, err := o.Change(t.Context(), ann, "w", withAuth(other)); !strings.Contains(fmt.Sprint(err), "8021x.yaml") {
		t.Errorf("without a supplicant: %v", err)
	}
	for _, field := range []string{"password", "client-key", "client-key-password"} {
		err := setting.Set(withAuth(other), "network.ethernets.eno1.auth."+field, "secret")
		if err != setting.ErrSecret {
			t.Errorf("%s on the command line: %v", field, err)
		}
	}
}

// TestAuthSecrets requires that no response has a secret, and that writing a response back keeps them.
func TestAuthSecrets(t *testing.T) {
	o := newSecuredRack(t)
	ctx := t.Context()
	var shown []any
	show := func(value any, err error) {
		t.Helper()
		shown = append(shown, value)
		if err != nil {
			t.Fatal(err)
		}
	}
	encrypted := eapTLS(t, 90)
	encrypted.Key = strings.ReplaceAll(encrypted.Key, "PRIVATE", "ENCRYPTED PRIVATE")
	encrypted.KeyPassword = "secret"
	for _, a := range []*spec.Auth{peap("secret"), encrypted, eapTLS(t, 90), peap("secret2")} {
		show(o.Plan(ctx, "w", withAuth(a)))
		show(o.Change(ctx, ann, "w", withAuth(a)))
		public, _ := o.Show(ctx, "w")
		public.NTP = append(public.NTP, "ntp.example")
		show(o.Change(ctx, ann, "w", public))
		if got := o.has("w").Network.Auths()["eno1"]; got != *a {
			t.Errorf("stored %+v, want %+v", got, a)
		}
	}
	renamed := peap("")
	renamed.Identity = "other"
	if _, err := o.Change(ctx, ann, "w", withAuth(renamed)); !api.Invalid.In(err) {
		t.Errorf("with another identity: %v", err)
	}
	history, err := o.HostHistory(ctx, "w")
	show(history, err)
	for _, r := range history.Items {
		show(o.ShowRevision(ctx, "w", r.Revision))
	}
	site := func(a *spec.Auth) *spec.SiteConfig {
		c := &spec.SiteConfig{}
		oneSubnet("10.77.0.2-10.77.0.9", spec.Match{})(c)
		c.Network.Ethernets["eno1"] = spec.Ethernet{Auth: a}
		return c
	}
	show(o.Change(ctx, ann, "w", &spec.Config{Shared: spec.Shared{Network: &spec.Network{}}}))
	show(o.PlanSite(ctx, site(peap("secret"))))
	show(o.ChangeSite(ctx, ann, site(peap("secret"))))
	own, _ := o.Show(ctx, "w")
	own.Network.Ethernets["eno1"].Auth.Password = "secret3"
	show(o.Change(ctx, ann, "w", own))
	show(o.ChangeSite(ctx, ann, site(nil)))
	if len(o.has("w").Network.Auths()) > 0 {
		t.Error("the host keeps a part of the settings that the site has removed")
	}
	text, _ := json.Marshal(shown)
	if got := string(text); strings.Contains(got, "secret") || strings.Contains(got, "PRIVATE") {
		t.Errorf("the responses are %s", text)
	}
}

// TestStoredAuthWithoutCA has an entry that release 0.4 has accepted.
func TestStoredAuthWithoutCA(t *testing.T) {
	o := newSecuredRack(t)
	ctx := t.Context()
	if _, err := o.Change(ctx, ann, "w", withAuth(peap("p"))); err != nil {
		t.Fatal(err)
	}
	o.update(func(tx *store.Tx) {
		c := store.Configs().Get(tx, "w")
		c.Network.Ethernets["eno1"].Auth.CA = ""
		store.Configs().PutAs(tx, "w", c)
	})
	c, _ := o.Show(ctx, "w")
	c.Revision = 0
	c.NTP = []string{"ntp.example"}
	c.Network.Ethernets["eno2"] = spec.Ethernet{Auth: peap("p")}
	if _, err := o.Change(ctx, ann, "w", c); err != nil {
		t.Errorf("an unrelated change: %v", err)
	}
	c.Network.Ethernets["eno1"].Auth.Password = "new"
	if _, err := o.Change(ctx, ann, "w", c); !api.Invalid.In(err) {
		t.Errorf("a new password: %v", err)
	}
	inherited := o.has("w")
	if err := checkAuth(&api.Host{}, &spec.Config{}, inherited); err != nil {
		t.Errorf("a new host: %v", err)
	}
}

// TestAuthOnTrial rolls a wrong password back, whether or not the switch closes the port.
func TestAuthOnTrial(t *testing.T) {
	for _, open := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := &machine{t: t, state: memory{}, nics: []NIC{{}}}
			m.start()
			var password string
			m.Authenticate = func(_ context.Context, links map[string]*spec.Link) error {
				password = links["eno1"].Auth.Password
				return nil
			}
			m.Hardware = func() (*api.Inventory, error) {
				state := map[string]string{"right": api.AuthSucceeded, "wrong": api.AuthFailed}[password]
				link := api.Link{Name: "eno1", Kind: "ethernet", State: api.LinkUp, Auth: state}
				return &api.Inventory{NICs: []api.NIC{{Name: "eno1"}}, Links: []api.Link{link}}, nil
			}
			for n, password := range []string{"right", "wrong"} {
				c := withAuth(peap(password))
				c.Revision = int64(n + 1)
				m.order(t, c)
			}
			m.run(50*time.Second, open)
			if got := fmt.Sprint(m.alarms); !strings.Contains(got, "not authenticated by 802.1X") {
				t.Errorf("the alarms are %s", got)
			}
			m.run(10*time.Second, open)
			m.run(time.Minute, true)
			if got := fmt.Sprint(m.lastErr); password != "right" || strings.Contains(fmt.Sprint(m.alarms), "802.1X") ||
				!strings.Contains(got, "was rolled back: 802.1X authentication of eno1 failed") {
				t.Errorf("open port %t: password %s, error %s, alarms %v", open, password, got, m.alarms)
			}
		})
	}
}

// TestAuthOnOtherNIC moves unchanged settings to a NIC whose port rejects them.
func TestAuthOnOtherNIC(t *testing.T) {
	on := func(nic string) *spec.Config {
		c := withAuth(nil)
		c.Network.Ethernets["eno1"] = spec.Ethernet{Match: spec.Match{Name: nic}, Auth: peap("p")}
		return c
	}
	a := &Agent{Hardware: func() (*api.Inventory, error) {
		return &api.Inventory{
			NICs:  []api.NIC{{Name: "eno1"}, {Name: "eno2"}},
			Links: []api.Link{{Name: "eno2", State: api.LinkUp, Auth: api.AuthFailed}},
		}, nil
	}}
	for previous, passes := range map[string]bool{"eno1": false, "eno2": true} {
		err := a.checkAuthenticated(t.Context(), &trial{previous: on(previous), next: on("eno2")})
		if (err == nil) != passes {
			t.Errorf("from %s: %v", previous, err)
		}
	}
}

func TestRemovalWarning(t *testing.T) {
	o := newSecuredRack(t)
	if _, err := o.Change(t.Context(), ann, "w", withAuth(peap("p"))); err != nil {
		t.Fatal(err)
	}
	if plan, err := o.Plan(t.Context(), "w", withAuth(nil)); !strings.Contains(fmt.Sprint(plan), "eno1 logs off") {
		t.Errorf("got %v, %v", plan, err)
	}
}

func TestCertificateAlarms(t *testing.T) {
	for a, want := range map[*spec.Auth]api.Severity{
		peap("p"): "", eapTLS(t, 40): "", eapTLS(t, 20): "minor", eapTLS(t, -1): "major",
	} {
		var got api.Severity
		for _, c := range certificateAlarms("id", withAuth(a), &api.Inventory{NICs: []api.NIC{{Name: "eno1"}}}) {
			got = c.Severity
			scenario.SawAlarm(t, c.Kind)
		}
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
