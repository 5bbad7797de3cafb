package command

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/images"
)

// TestRetirementIsAnnounced runs without a terminal, as a script does.
func TestRetirementIsAnnounced(t *testing.T) {
	for name, test := range map[string]struct {
		command            *cobra.Command
		args               string
		announced, changed bool
	}{
		"removal":   {operatorRemoveCommand(), "bob", true, true},
		"dry run":   {operatorRemoveCommand(), "bob --dry-run", true, false},
		"rotation":  {operatorRotateCommand(), "bob", true, true},
		"demotion":  {operatorAddCommand(), "bob --role reader", true, true},
		"promotion": {operatorAddCommand(), "bob --role admin", false, true},
	} {
		changes := make(chan struct{}, 1)
		bob := api.Operator{Name: "bob", Role: "operator", Fingerprint: images.DigestOf(nil), RetiresShared: true}
		site := serveSite(t, func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				json.NewEncoder(w).Encode(api.List[api.Operator]{Items: []api.Operator{bob}})
				return
			}
			changes <- struct{}{}
			json.NewEncoder(w).Encode(api.Operator{Name: "bob"})
		})
		c := test.command
		out := &strings.Builder{}
		c.Flags().String("site", site, "")
		c.SetIn(strings.NewReader(""))
		c.SetOut(out)
		c.SetArgs(strings.Fields(test.args))
		err := c.ExecuteContext(t.Context())
		if err != nil || strings.Contains(out.String(), api.RetirementEffect) != test.announced ||
			(len(changes) > 0) != test.changed {
			t.Errorf("%s: %d changes, and the output %q: %v", name, len(changes), out, err)
		}
	}
}
