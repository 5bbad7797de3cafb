package command

import (
	"errors"
	"io"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// TestInvalidWords checks that invalid values are usage errors, even without a site.
func TestInvalidWords(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	for _, test := range []struct {
		of   *cobra.Command
		args []string
	}{
		{Receiver(), []string{"add", "on-call", "pigeon", "https://alarms.example.org"}},
		{Receiver(), []string{"add", "on-call", "webhook", "-", "--secret-file", "-"}},
		{Alarm(), []string{"shelve", "disk-worn", "--for", "0"}},
		{Alarm(), []string{"shelve", "disk-worn", "--for", "721h"}},
		{Alarm(), []string{"raise", "a b", "x"}},
		{Alarm(), []string{"raise", "a", ""}},
		{Alarm(), []string{"log", ""}},
		{Alarm(), []string{"explain", "disk-tired"}},
		{Alarm(), []string{"disable", "disk-tired", "--reason", "x"}},
	} {
		test.of.SetArgs(test.args)
		test.of.SetOut(io.Discard)
		test.of.SetErr(io.Discard)
		var invalid *cli.UsageError
		if err := test.of.ExecuteContext(t.Context()); !errors.As(err, &invalid) {
			t.Errorf("%q: %v", test.args, err)
		}
	}
}
