package install_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"roost/images"
)

func TestInstallAddons(t *testing.T) {
	i, path := blank(t, 200*mib)
	r := release(t)
	r.Release.Addons = images.Addons{{Name: "a", File: []byte("a")}, {Name: "b", File: []byte("b")}}
	r.Addons = []string{"b", "unknown"}
	if err := i.Install(t.Context(), r); err != nil {
		t.Fatal(err)
	}
	list := run(t, "mdir", "-/", "-b", "-i", fmt.Sprintf("%s@@%d", path, mib), "::/EFI/Linux")
	got := slices.Sorted(strings.FieldsSeq(strings.ReplaceAll(list, "::/EFI/Linux/", "")))
	if !slices.Equal(got, []string{
		"edge_7.efi", "edge_7_with_addons+2-0.efi", "edge_7_with_addons.efi.extra.d/",
		"edge_7_with_addons.efi.extra.d/b.addon.efi",
	}) {
		t.Errorf("the partition has %q", got)
	}
}
