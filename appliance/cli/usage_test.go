package cli

import (
	"testing"

	"github.com/spf13/cobra"
)

// TestPathArg: verbs that write access to a place take it as an argument, or by the flag that they always had.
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
