package encryption

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/setup"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/test/scenario"
)

func TestRecovery(t *testing.T) {
	ctx := t.Context()
	sent := make(chan []string, 2)
	s, err := store.Open(ctx, store.Config{Dir: t.TempDir(), Name: "c"})
	identity, _ := certificate.NewKey()
	server, failed := setup.NewServer(setup.ServerConfig{
		Settings: &setup.Settings{}, Key: identity, Sealed: &api.SealedHost{Name: "w", Reason: "no\x1b TPM"},
		Unseal: func(_ context.Context, keys []string) error { sent <- keys; return nil },
	})
	listener, busy := net.Listen("tcp", "127.0.0.1:0")
	if err := errors.Join(err, failed, busy); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	go server.Serve(ctx, listener)
	m := &Manager{Store: s, Dial: func(ctx context.Context, _, identity string) (Sealed, error) {
		return setup.DialIdentity(ctx, listener.Addr().String(), identity)
	}}
	alarms := func(availability api.State, setting string, e api.Encryption, want ...string) {
		t.Helper()
		_, err := s.Update(ctx, func(tx *store.Tx) error {
			store.Hosts().Put(tx, &api.Host{ID: "id", Name: "w", Phase: api.InService,
				HostStatus: api.HostStatus{Availability: availability, Addresses: []string{"127.0.0.1"},
					Encryption: &e}})
			store.Configs().PutAs(tx, "id", &spec.Config{Shared: spec.Shared{DiskEncryption: setting}})
			return nil
		})
		var got []string
		err = errors.Join(err, m.Ensure(ctx), s.View(ctx, func(tx *store.Tx) error {
			for _, a := range store.Alarms().Scan(tx) {
				if a.State != api.Cleared && a.QuietSince.IsZero() && !strings.Contains(a.Text, "\x1b") {
					got = append(got, a.Kind)
					scenario.SawAlarm(t, a.Kind)
				}
			}
			return nil
		}))
		slices.Sort(got)
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("got %v, %v, want %v", got, err, want)
		}
	}
	refused := func(want string) {
		t.Helper()
		if _, err := m.Recover(ctx, store.Actor{}, "w", &api.RecoverRequest{}); err == nil ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
	alarms(api.Available, "", api.Encryption{State: api.Unencrypted}, "state-unencrypted")
	alarms(api.Available, "off", api.Encryption{State: api.Unencrypted})
	alarms(api.Available, "auto", api.Encryption{State: api.Unencrypted, Blocker: "no TPM"})
	alarms(api.Available, "required", api.Encryption{State: api.Unencrypted, Blocker: "no TPM"}, "state-unencrypted")
	alarms(api.Available, "auto", api.Encryption{State: api.Encrypted, Blocker: "no TPM", Bridge: "a test"},
		"encryption-bridge-open", "encryption-degraded")
	alarms(api.Available, "auto", api.Encryption{State: api.Encrypted, Credentials: api.CredentialsUndecided},
		"encryption-credentials-undecided")
	alarms(api.Available, "auto", api.Encryption{State: api.Encrypted, Credentials: api.CredentialsOmitted})
	refused("--root-key")

	other, _ := certificate.NewKey()
	m.StoreKeys(ctx, store.Actor{}, "id",
		&api.RecoveryKeys{Keys: []string{"a"}, Identity: trust.ShowKey(&other.PublicKey)})
	refused("is open")
	alarms(api.Offline, "auto", api.Encryption{State: api.Encrypted})
	refused("another disk")

	m.StoreKeys(ctx, store.Actor{}, "id",
		&api.RecoveryKeys{Keys: []string{"b"}, Identity: trust.ShowKey(&identity.PublicKey)})
	alarms(api.Offline, "auto", api.Encryption{State: api.Encrypted}, "state-sealed")
	if _, err := m.Recover(ctx, store.Actor{}, "w", &api.RecoverRequest{DryRun: true}); err != nil || len(sent) > 0 {
		t.Fatalf("a key was sent without a request: %v", err)
	}
	if _, err := m.Recover(ctx, store.Actor{}, "w", &api.RecoverRequest{}); err != nil || (<-sent)[0] != "b" {
		t.Errorf("the key was not sent: %v", err)
	}
	s.Update(ctx, func(tx *store.Tx) error { store.Forget(tx, "id"); return nil })
	if err := m.Ensure(ctx); err != nil {
		t.Fatal(err)
	}
	alarms(api.Offline, "auto", api.Encryption{State: api.Encrypted})
	refused("has not stored one")
}
