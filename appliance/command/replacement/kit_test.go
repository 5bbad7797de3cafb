package replacement

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command/display"
	"roost/appliance/command/ledger"
	"roost/appliance/command/recovery"
	"roost/appliance/command/recovery/recoverytest"
	"roost/appliance/command/rootkey"
	"roost/appliance/spec"
)

func TestBackupFromKit(t *testing.T) {
	s := recoverytest.NewSafe(t)
	saved := time.Now().Add(-3 * time.Hour)
	items := []api.DataBackup{{Kind: spec.DataSite, Time: time.Now()}, {Kind: spec.DataVM, Time: saved}}
	for want, target := range map[string]recoverytest.SavedSite{
		"Data backup  " + display.DateAndAge(saved): {Items: items, Content: s.BackupBy(s.Root)},
		"Data backup  NONE":                         {Items: items[:1], Content: s.BackupBy(s.Root)},
		"a retired controller":                      {Items: items, Content: s.BackupBy(s.Retired)},
		"has no backup of it":                       {Items: items[1:]},
		"connection refused":                        {Err: errors.New("connection refused")},
		"not a site backup":                         {Items: items, Content: []byte("foreign")},
	} {
		lost, err := recovery.OpenSite(&cobra.Command{}, s.Kit, "")
		s.Check(err)
		r := &Replacement{Reader: target, lost: lost, rootKey: lost.Key, grants: &ledger.Grants{}}
		r.Root = lost.Root
		content, err := r.readBackup(t.Context())
		if err == nil {
			err = r.openBackup(content)
		}
		got := fmt.Sprint(err)
		if err == nil {
			got = r.describeBackup()
		}
		if !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

// TestContextOfNamesake refuses a restore that would have to overwrite the only access to another site.
func TestContextOfNamesake(t *testing.T) {
	other := recoverytest.NewSafe(t)
	s := recoverytest.NewSafe(t)
	if own, err := rootkey.Context(&cobra.Command{}, "", s.Key); err != nil || own.Root != s.Root.RootPEM() {
		t.Errorf("the root key does not find its site in the kit: %v", err)
	}
	path, err := client.ContextPath("shop")
	s.Check(errors.Join(err, (&client.Context{Site: "shop", Root: other.Root.RootPEM()}).Save(path)))
	r := &Replacement{}
	err = r.Directly(&cobra.Command{}, s.Kit, "")
	if err == nil || !strings.Contains(err.Error(), "move that file away") {
		t.Errorf("got %v", err)
	}
}
