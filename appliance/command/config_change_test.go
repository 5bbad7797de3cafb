package command

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/spec"
)

func TestWarnsOfNestedEmptySection(t *testing.T) {
	have := &spec.SiteConfig{Updates: &spec.Updates{Window: &spec.Window{From: "01:00", To: "03:00"}}}
	for file, want := range map[string]string{
		`{"updates": {}}`:               "Warning: updates: {}",
		`{"updates": {"window": {}}}`:   "Warning: updates.window: {}",
		`{"updates": {"window": null}}`: "",
		`{"ceph": {"monitor": {}}}`:     "",
	} {
		var out strings.Builder
		c := &cobra.Command{}
		c.SetErr(&out)
		warnOfEmptySections(c, have, []byte(file))
		if got, _, _ := strings.Cut(out.String(), " keeps"); got != want {
			t.Errorf("%s: got %q, want %q", file, got, want)
		}
	}
}
