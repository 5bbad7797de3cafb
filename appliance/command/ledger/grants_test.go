package ledger

import (
	"os"
	"path/filepath"
	"testing"
)

// TestGrantsFile checks the stored form, which release 0.4 also reads.
func TestGrantsFile(t *testing.T) {
	dir := t.TempDir()
	grants, err := ReadGrants(dir, "shop")
	if err != nil {
		t.Fatal(err)
	}
	grants.Installed = true
	if err := grants.Save(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(dir, GrantsFile))
	if string(text) != `{"root":"shop","authorities":null,"installed":true}` {
		t.Errorf("got %s, %v", text, err)
	}
	if other, err := ReadGrants(dir, "other"); err != nil || other.Installed {
		t.Errorf("another site in the directory has the record %+v, %v", other, err)
	}
}
