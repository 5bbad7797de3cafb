package command

import (
	"errors"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/images"
)

const columns = 80

// TestTablesFit checks that the tables of a healthy site fit 80 columns, and that -o wide shows the other columns.
func TestTablesFit(t *testing.T) {
	now := time.Now()
	release := api.Release{
		Name: "kubernetes", Version: "2.10.0", Architecture: "amd64", Kernel: "6.12.57+deb13-amd64",
		Digest: images.DigestOf(nil), Size: 208e6, Created: now,
	}
	host := api.Host{
		Name: "controller-0", Personality: "controller", Phase: api.InService,
		HostAdmission: api.HostAdmission{Fingerprint: images.DigestOf(nil)},
		HostStatus: api.HostStatus{
			Administrative: api.Unlocked, Operational: api.Enabled, Availability: api.Available, LastSeen: now,
		},
	}
	update := api.Update{
		ID: "18f2e90f035ed22b01", Release: release, State: api.Running, Started: now, By: "operator/ann",
		Hosts: []api.HostUpdate{{Name: "controller-0", State: "running", Phase: "committed"}},
	}
	host.Software.Running = &release
	host.Software.Slot = "a"
	for name, table := range map[string]cli.Table{
		"hosts": hostTable([]api.Host{host}), "releases": releaseTable([]api.Release{release}),
		"updates": updatesTable([]api.Update{update}),
		"update":  updateTable(&update),
	} {
		var narrow, wide strings.Builder
		if err := errors.Join(table.Print(&narrow, "table"), table.Print(&wide, "wide")); err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(narrow.String()) {
			if len(line) > columns+1 {
				t.Errorf("%s: %d columns: %s", name, len(line)-1, line)
			}
		}
		if len(strings.Fields(wide.String())) < len(strings.Fields(narrow.String()))+len(table.Wide) {
			t.Errorf("%s: -o wide shows no more:\n%s", name, &wide)
		}
	}
}

// TestHelpFits checks that help fits 80 columns, except for examples.
func TestHelpFits(t *testing.T) {
	root := &cobra.Command{Use: "roost", Short: "test"}
	root.AddCommand(Site(SiteReplace(nil)), Operator(), Host(), Release(), Update(), Kubernetes(), Ceph(), OpenStack(),
		Audit())
	cli.Conform(root)
	var visit func(c *cobra.Command)
	visit = func(c *cobra.Command) {
		var b strings.Builder
		c.SetOut(&b)
		c.HelpFunc()(c, nil)
		for line := range strings.Lines(b.String()) {
			n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n"))
			if n > columns && !strings.Contains(c.Example, strings.TrimSpace(line)) {
				t.Errorf("%s --help has a line of %d: %s", c.CommandPath(), n, line)
			}
		}
		for _, below := range c.Commands() {
			visit(below)
		}
	}
	visit(root)
}
