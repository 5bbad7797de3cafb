package command

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/kit"
	"roost/appliance/client"
	"roost/appliance/trust"
)

func TestKitReplacesOnlyKitOfItsSite(t *testing.T) {
	newKit := func() (text, root string) {
		key, err := certificate.NewKey()
		if err != nil {
			t.Fatal(err)
		}
		authority, err := trust.NewRoot("harbour", key, time.Now())
		if err != nil {
			t.Fatal(err)
		}
		file, err := kit.Kit{Site: trust.SiteFile{Name: "harbour"}}.Seal(authority)
		if err != nil {
			t.Fatal(err)
		}
		return string(file), authority.RootPEM()
	}
	own, root := newKit()
	namesake, _ := newKit()
	for text, want := range map[string]bool{
		own: true, "": true, namesake: false, "NAS: secret\n" + own: false, own + "NAS: secret\n": false, root: false,
	} {
		path := filepath.Join(t.TempDir(), "harbour.kit")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := checkKitPath(path, &client.Context{Site: "harbour", Root: root}); (err == nil) != want {
			t.Errorf("%q: %v", text, err)
		}
	}
}
