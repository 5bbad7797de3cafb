package command

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/command/recovery"
)

func TestMissingSeedIsNamedAsGiven(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("empty", 0o700); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]string{
		"site2/site.yaml": "site2/site.yaml", "site2": "site2", "empty": filepath.Join("empty", "site.yaml"),
	} {
		_, _, err := recovery.ReadSeed(&cobra.Command{}, path, "", "")
		if err == nil || !strings.Contains(err.Error(), "open "+want+": ") {
			t.Errorf("--seed %s: got %v, want an error that names %s", path, err, want)
		}
	}
}
