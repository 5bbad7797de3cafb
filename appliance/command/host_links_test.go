package command

import (
	"encoding/json"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
)

// TestLinkMAC finds the generated MAC address of a bridge, which no NIC of the inventory has.
func TestLinkMAC(t *testing.T) {
	const mac = "aa:00:00:00:00:01"
	bridge := api.Link{Name: "br0", Kind: "bridge", State: api.LinkUp, MTU: 1500, MAC: mac}
	site := serveSite(t, func(w http.ResponseWriter, r *http.Request) {
		json.NewEncoder(w).Encode(map[string]any{
			"/v1/hosts/worker-0":           api.Host{Name: "worker-0"},
			"/v1/hosts/worker-0/inventory": api.Inventory{Links: []api.Link{bridge}},
			"/v1/hosts/worker-0/links": api.List[api.LinkStatus]{
				Items: []api.LinkStatus{{Name: "br0", Actual: &bridge}},
			},
		}[r.URL.Path])
	})
	for _, test := range []struct {
		command    *cobra.Command
		args, want string
	}{
		{hostLinksCommand(), "worker-0 -o wide", `MTU +MAC +NEIGHBOR.*\nbr0 .* 1500 +` + mac + " "},
		{hostLinksCommand(), "worker-0", `MTU +NEIGHBOR.*\nbr0 .* 1500 +- `},
		{hostShowCommand(), "worker-0", `(?s)\nlinks:.* mac: "?` + mac},
	} {
		c := test.command
		out := &strings.Builder{}
		c.Flags().String("site", site, "")
		c.SetArgs(strings.Fields(test.args))
		c.SetOut(out)
		c.SetErr(out)
		err := c.ExecuteContext(t.Context())
		if err != nil || !regexp.MustCompile(test.want).MatchString(out.String()) {
			t.Errorf("%s %s: %v, want %q in\n%s", c.Name(), test.args, err, test.want, out)
		}
	}
}
