package site

import (
	"path/filepath"
	"slices"
	"testing"

	"roost/appliance/client"
	"roost/appliance/linux/linuxtest"
)

// TestSiteIsFoundWithoutItsFirstController: a person's context names a controller that is gone. The one that it knows
// beside it answers, and says which controllers the site has now.
func TestSiteIsFoundWithoutItsFirstController(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	l.found(t.Context(), m)
	l.startController(m)

	file := filepath.Join(t.TempDir(), "lab.json")
	gone := "https://" + linuxtest.Port(t)
	own := client.Context{
		Site: "lab", URL: gone, Controllers: []string{gone, l.file.Controller}, Root: l.file.Root,
		Certificate: l.secrets.OperatorCertificate, Key: string(l.secrets.OperatorKey),
	}
	if err := own.Save(file); err != nil {
		t.Fatal(err)
	}
	site, err := client.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	if active, err := site.Active(t.Context()); err != nil || active != l.file.Controller {
		t.Errorf("%s is active, %v", active, err)
	}
	kept, _, err := client.Load(file)
	if err != nil || kept.URL != l.file.Controller || !slices.Equal(kept.Controllers, []string{l.file.Controller}) {
		t.Errorf("%s and %q are kept, %v", kept.URL, kept.Controllers, err)
	}
}
