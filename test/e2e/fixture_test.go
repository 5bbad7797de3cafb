package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"roost/builder"
	"roost/recipes"
	"roost/test/scenario"
)

// TestLocks checks that each recipe of the scenarios has a lock that answers it, so that none has to resolve.
func TestLocks(t *testing.T) {
	locks, err := filepath.Glob("testdata/*.lock")
	if err != nil || len(locks) == 0 {
		t.Fatalf("found %v, %v", locks, err)
	}
	w := &builder.Builder{Shipped: recipes.FS()}
	for _, lock := range locks {
		if _, _, err := w.LoadLocked(strings.TrimSuffix(lock, ".lock") + ".yaml"); err != nil {
			t.Error(err)
		}
	}
}

// TestRelock builds in a copy of the checkout whose locks name a package that the mirror does not have.
func TestRelock(t *testing.T) {
	scenario.Require(t, "build-tools/relock")
	f := &Fixture{Source: t.TempDir(), Dir: t.TempDir(), Keys: filepath.Join(t.TempDir(), "keys")}
	const script = `git -c safe.directory='*' -C ../.. ls-files -z | tar -c -C ../.. --null -T - | tar -x -C "$1"`
	if err := Tool(t.Context(), "sh", "-ec", script, "sh", f.Source); err != nil {
		t.Fatal(err)
	}
	entry := regexp.MustCompile(`("name":"ethtool","version":")[^"]*(".*"file":")[^"]*(".*"sha256:)\w{8}`)
	locks := map[string]string{"edge": "recipes/edge.lock", "edge-3": "test/e2e/testdata/edge-2.lock"}
	for _, lock := range locks {
		text, err := os.ReadFile(filepath.Join(f.Source, lock))
		if err == nil {
			text = entry.ReplaceAll(text, []byte("${1}1:0.1${2}pool/main/e/ethtool/ethtool_0.1_amd64.deb${3}00000000"))
			err = os.WriteFile(filepath.Join(f.Source, lock), text, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for recipe, lock := range locks {
		var out strings.Builder
		r, err := f.Release(t.Context(), recipe, &out)
		if err != nil || !r.Relocked || r.Digest == "" || !strings.Contains(out.String(), "the mirror has dropped") {
			t.Errorf("%s: %+v, %v\n%s", recipe, r, err, out.String())
		}
		if text, err := os.ReadFile(filepath.Join(f.Source, lock)); !bytes.Contains(text, []byte("ethtool_0.1")) {
			t.Errorf("%s was changed: %v", lock, err)
		}
	}
}
