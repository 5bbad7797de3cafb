package hub_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// logIn makes the fixture's admin the user of the verbs, and changes to an empty directory. The test must not be
// parallel.
func (f *fixture) logIn() {
	f.t.Setenv("XDG_CONFIG_HOME", f.t.TempDir())
	f.t.Chdir(f.t.TempDir())
	write(f.t, must(client.KeyPath()), string(must(trust.EncodeKey(f.Admin))))
	check(f.t, hubclient.LoginOf(f.Charter).Save())
}

func write(t *testing.T, path, text string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o700))
	check(t, os.WriteFile(path, []byte(text), 0o600))
}

// roost runs a command line, and checks that it prints all of want. It must fail if and only if it starts with "! ".
func (f *fixture) roost(line string, want ...string) string {
	f.t.Helper()
	line, fails := strings.CutPrefix(line, "! ")
	root := &cobra.Command{Use: "roost", SilenceUsage: true}
	out := &strings.Builder{}
	root.AddCommand(command.Hub(), command.Fleet(), command.Campaign(), command.Site(), command.App())
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs(strings.Fields(line))
	err := root.ExecuteContext(hubclient.WithRoute(f.t.Context(), f.route))
	f.t.Logf("$ roost %s\n%s", line, out)
	for _, text := range append(want, "") {
		if (err != nil) != fails || !strings.Contains(out.String(), text) {
			f.t.Fatalf("roost %s: want failure %v and %q", line, fails, text)
		}
	}
	return out.String()
}
