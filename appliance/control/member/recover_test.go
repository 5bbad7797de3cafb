package member_test

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/linux"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images/durable"
)

// TestLastController loses one of two voters, and has a person make the other one the only controller.
func TestLastController(t *testing.T) {
	root := t.TempDir()
	n := member.NewNode(root, nil, slog.New(slog.DiscardHandler))
	confirm := func(typed, want string) *member.Membership {
		t.Helper()
		p, err := n.ConfirmNewCluster(strings.NewReader(typed), io.Discard)
		if text := fmt.Sprint(err); !strings.Contains(text, want) {
			t.Errorf("typed %q: %v, want %s", typed, err, want)
		}
		return p
	}
	confirm("lab\n", "it controls no site")
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	identity, err := durable.Open(filepath.Join(root, linux.IdentityDir), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := key.Save(
		identity, &api.Assignment{Site: "lab", Host: "a", Name: "controller-0", Authority: "chain"},
	); err != nil {
		t.Fatal(err)
	}
	n.Identity, err = trust.LoadIdentity(identity)
	if err != nil {
		t.Fatal(err)
	}
	confirm("lab\n", "the only controller of site lab already")

	places := membertest.Members(t, filepath.Join(root, linux.ControlDir), t.TempDir())
	confirm("\n", "nothing was changed")
	confirm("lad\n", "nothing was changed")
	p := confirm("lab\n", "<nil>")
	membertest.FormCluster(t, places)
	accepted := time.Now().AddDate(10, 0, 0).UnixMicro() // from a controller that went on alone under a wrong clock
	if err := identity.Write("epoch.json", fmt.Appendln(nil, accepted)); err != nil {
		t.Fatal(err)
	}
	if err := (member.Recovery{By: store.Actor{Name: "root"}}).Save(n.Dir); err != nil || p == nil {
		t.Fatal(p, err)
	}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()
	if err := n.ResumeRecovery(interrupted, nil); err == nil {
		t.Error("an interrupted recovery has succeeded")
	}
	for range 2 { // the second start has nothing to do; another recovery would be refused
		if err := n.ResumeRecovery(t.Context(), nil); err != nil {
			t.Fatal(err)
		}
	}
	s, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.View(t.Context(), func(tx *store.Tx) error {
		told := func(r *api.Record) bool {
			return r.Action == "make controller the only one" && r.Subject == "host/a" && r.Actor == "root"
		}
		if lines := store.Records().List(tx); !slices.ContainsFunc(lines, told) {
			t.Errorf("audit record %+v", lines)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	if epoch, err := s.Epoch(t.Context()); err != nil || epoch <= accepted {
		t.Errorf("epoch %d after this host accepted %d: %v", epoch, accepted, err)
	}
	if members := s.Members(t.Context()); len(members) != 1 {
		t.Errorf("members %+v", members)
	}
}
