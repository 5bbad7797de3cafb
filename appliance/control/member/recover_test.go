package member_test

import (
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
	if n.Identity, err = trust.LoadIdentity(identity); err != nil {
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
	if err := n.ForceNewCluster(t.Context(), p, nil); err != nil {
		t.Fatal(err)
	}
	s, err := store.Open(t.Context(), places[0])
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.View(t.Context(), func(tx *store.Tx) error {
		told := func(r *api.Record) bool { return r.Action == "make controller the only one" && r.Subject == "host/a" }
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
