package command_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/hub/command"
)

// TestPasswordInArguments runs each verb in an empty directory, so that none gets as far as a database.
func TestPasswordInArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	for verb, accepted := range map[string]string{
		"serve hub --listen 127.0.0.1:0": "roost hub init", "backup hub file": "roost hub init",
		"restore hub file --fleet-key key": "cannot read the fleet key",
	} {
		for url, want := range map[string]string{
			"postgres://roost:s3cret@127.0.0.1/hub":             "PGPASSFILE",
			"postgresql://127.0.0.1/hub?password=s3cret":        "PGPASSFILE",
			"postgres://127.0.0.1/hub?sslpassword=s3cret":       "PGPASSFILE",
			"postgres://roost:s3cret%@127.0.0.1/hub":            "want a URL",
			"host=127.0.0.1 password=s3cret":                    "want a URL",
			"postgres://roost@127.0.0.1:1/hub?passfile=/pgpass": accepted,
		} {
			root := &cobra.Command{Use: "hub"}
			out := &bytes.Buffer{}
			root.AddCommand(command.Verbs()...)
			root.SetOut(out)
			root.SetErr(out)
			root.SetArgs(append(strings.Fields(verb), "--database", url))
			err := root.ExecuteContext(t.Context())
			if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(out.String(), "s3cret") {
				t.Errorf("%s --database %s: want %q and no password, got %s", verb, url, want, out)
			}
		}
	}
}
