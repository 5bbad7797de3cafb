package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

// TestPathArg checks that an output path can be an argument or the older flag, but not both.
func TestPathArg(t *testing.T) {
	for _, c := range []struct {
		args []string
		want string
		ok   bool
	}{
		{nil, "", true},
		{[]string{"edge"}, "edge", true},
		{[]string{"--file", "edge"}, "edge", true},
		{[]string{"edge", "more"}, "", false},
		{[]string{"edge", "--file", "other"}, "", false},
	} {
		var file string
		verb := &cobra.Command{Use: "kubeconfig [FILE]"}
		verb.Flags().StringVar(&file, "file", "", "")
		if err := verb.ParseFlags(c.args); err != nil {
			t.Fatal(err)
		}
		err := PathArg("file", &file)(verb, verb.Flags().Args())
		if (err == nil) != c.ok || c.ok && file != c.want {
			t.Errorf("%v: %q, %v", c.args, file, err)
		}
	}
}
