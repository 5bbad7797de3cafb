package configfile

import (
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/spec"
)

func TestReadConfigErrors(t *testing.T) {
	t.Chdir(t.TempDir())
	for text, want := range map[string]string{
		"# site\nschema: 1\ndns:\n  - 10.0.0.1\n ntp: []\n": "t.yaml: line 5: did not find expected key; check the indent",
		"dsn: []\n": `t.yaml: line 1: unknown field "dsn"; did you mean dns?`,
	} {
		if err := os.WriteFile("t.yaml", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		err := Apply(&cobra.Command{}, "t.yaml", "roost site config", func(*spec.SiteConfig) error { return nil })
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "?;") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestReadConfigWarns(t *testing.T) {
	var stderr strings.Builder
	c := &cobra.Command{}
	c.SetIn(strings.NewReader(" dns: [10.0.0.1]\nntp: [10.0.0.2]\n"))
	c.SetErr(&stderr)
	err := Apply(c, "-", "roost site config", func(*spec.SiteConfig) error { return nil })
	if err != nil || !strings.HasPrefix(stderr.String(), "Warning: configuration from standard input: line 2: ") {
		t.Errorf("%v, %q", err, &stderr)
	}
}
