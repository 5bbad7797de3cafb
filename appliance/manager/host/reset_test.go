package host

import (
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/images"
	"roost/images/durable"
)

func TestReset(t *testing.T) {
	for name, c := range map[string]struct {
		hosts               int
		cancel, forget, due bool
	}{
		"draining":  {hosts: 2},
		"forgotten": {hosts: 2, forget: true, due: true},
		"canceled":  {hosts: 2, cancel: true, forget: true},
		"only host": {hosts: 1, due: true},
	} {
		w := newWatchtower(t, c.hosts)
		files, err := durable.Open(t.TempDir(), 0o600)
		if err != nil {
			t.Fatal(err)
		}
		var agent *Resets
		heartbeat := func() {
			agent = &Resets{Files: files} // the daemon may restart at any time
			agent.Load()
			orders := w.modern("h000", func(r *api.Report) { agent.Report(t.Context(), r) })
			if err := agent.Apply(t.Context(), orders); err != nil {
				t.Fatal(err)
			}
		}
		reset := func(force bool) error {
			_, err := w.Reset(t.Context(), store.Actor{}, "h000", &api.AdminRequest{Force: force},
				func(*store.Tx, *api.Host) []api.Blocker { return nil })
			return err
		}
		if reset(true) == nil {
			t.Errorf("%s: a host that cannot erase its disks was reset", name)
		}
		heartbeat()
		if (reset(false) != nil) != (c.hosts == 1) || reset(true) != nil {
			t.Fatalf("%s: want --force to be needed exactly for the only host", name)
		}
		heartbeat()
		heartbeat()
		if !w.host("h000").Lock.ResetArmed {
			t.Errorf("%s: the site would never forget the host", name)
		}
		if c.cancel {
			w.Unlock(t.Context(), store.Actor{}, "h000", &api.AdminRequest{})
		}
		heartbeat()
		if c.forget {
			agent.Forgotten()
		}
		if due := len(agent.due) > 0; due != c.due {
			t.Errorf("%s: the erasure is due: %v", name, due)
		}
	}
}

func TestEncryptionRequest(t *testing.T) {
	w := newWatchtower(t, 1)
	report := func(e *api.Encryption) *api.Orders { return w.modern("h000", func(r *api.Report) { r.Encryption = e }) }
	request := func(action api.EncryptionAction, refusal string) {
		t.Helper()
		_, err := w.ChangeEncryption(t.Context(), store.Actor{}, "h000", &api.EncryptionRequest{Action: action})
		if (err == nil) != (refusal == "") || err != nil && !strings.Contains(err.Error(), refusal) {
			t.Fatalf("%s: got %v, want %q", action, err, refusal)
		}
	}
	report(nil)
	request(api.Encrypt, "has not reported")
	report(&api.Encryption{State: api.Unencrypted, Blocker: "Secure Boot is off"})
	request(api.Encrypt, "Secure Boot is off")
	plain := &api.Encryption{State: api.Unencrypted}
	report(plain)
	request("decrypt", "want encrypt")
	request(api.OpenBridge, "not encrypted")
	request(api.Encrypt, "")
	if order := report(plain).Encryption; report(&api.Encryption{Done: order.ID}).Encryption != nil {
		t.Error("a completed request is repeated")
	}
	encrypted := &api.Encryption{State: api.Encrypted}
	report(encrypted)
	request(api.OmitCredentials, "update it")
	w.modern("h000", func(r *api.Report) {
		r.Level = images.CurrentLevel
		r.Encryption = encrypted
	})
	request(api.OmitCredentials, "")
	controller := &api.Host{Phase: api.InService, Personality: "controller",
		HostStatus: api.HostStatus{Encryption: plain}}
	got := encryptionBlocker(controller, &api.EncryptionRequest{Action: api.Encrypt}, nil)
	if !strings.Contains(got, "root key") {
		t.Errorf("a controller without the root key: %q", got)
	}
}
