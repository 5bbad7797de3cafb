// Package machines holds what servers, edge boxes and virtual machines of some thirty kinds tell of themselves, made up
// after what people reported of theirs, and what a site has to make of it.
package machines

import (
	"context"
	"fmt"
	"roost/appliance/api/certificate"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux/inventory"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/builder/recipe"
	"roost/images"
	"roost/recipes"
)

// machine is one kind of machine. A # stands for the number of the unit; what has none is the same in all of them.
type machine struct {
	kind                             string
	vendor, product, version, serial string
	uuid, chassis, asset             string
	disks                            []disk
	ports                            []port

	root    string // right: the disk to install to, by a name that stays its own
	storage int    // right: gigabytes of all disks
	shown   string // right: the serial number, with a # too
}

type depot struct{}

func (depot) Release(_ context.Context, digest images.Digest) (*api.Release, *images.Needs, error) {
	return &api.Release{
			Digest: digest, Name: "edge", Version: "1", Architecture: "amd64", Declaration: images.Declare(nil),
		},
		&images.Needs{Disk: 19 << 30}, nil
}

// newSite makes a site that admits machines.
func newSite(t *testing.T) *enroll.Manager {
	t.Helper()
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	_, err = s.Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "fleet", Current: "sha256:release"})
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("fleet", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return enroll.New(enroll.Config{Store: s, Authority: root, Depot: depot{}, Registry: "https://c:7443"})
}

// TestFleet admits two units of each kind to one site: each is known for itself, without a person who compares
// fingerprints, and is installed to the right disk, also if that is called by another of its names.
func TestFleet(t *testing.T) {
	site := newSite(t)
	seen := 0
	for _, m := range fleet() {
		for unit := 1; unit <= 2; unit++ {
			seen++
			source := fmt.Sprintf("10.0.%d.%d", seen/250, seen%250+1)
			t.Run(fmt.Sprintf("%s %d", m.kind, unit), func(t *testing.T) { m.admit(t, site, unit, source) })
		}
	}
	if len(fleet()) < 20 {
		t.Errorf("%d kinds", len(fleet()))
	}
}

func (m *machine) admit(t *testing.T, site *enroll.Manager, unit int, source string) {
	found := inventory.Read(m.plant(t, unit))
	found.CPU.Architecture = "amd64"
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	e := &api.Enrollment{Inventory: *found}
	if err := key.Requests(e); err != nil {
		t.Fatal(err)
	}
	h, err := site.Enroll(t.Context(), key.Fingerprint(), source, e)
	if err != nil {
		t.Fatal(err)
	}
	number := func(text string) string { return strings.ReplaceAll(text, "#", fmt.Sprint(unit)) }
	if h.Serial != number(m.shown) || h.Storage/1_000_000_000 != int64(m.storage) {
		t.Errorf("serial number %q, storage %d GB; want %q, %d GB", h.Serial, h.Storage/1_000_000_000,
			number(m.shown), m.storage)
	}
	approval := api.Approval{Personality: "worker"}
	if i := slices.IndexFunc(found.Disks, func(d api.Disk) bool { return d.HasName(number(m.root)) }); unit == 2 &&
		i >= 0 {
		approval.Disk = append(found.Disks[i].Names, found.Disks[i].Path)[0]
	}
	approved, err := site.Approve(t.Context(), store.Actor{Name: "operator/ann"}, h.ID, &approval)
	if err != nil {
		t.Fatalf("%v; it has %+v", err, found.Disks)
	}
	if approved.Disk != number(m.root) {
		t.Errorf("installed to %s, want %s; it has %+v", approved.Disk, number(m.root), found.Disks)
	}
}

// TestDrivers: each of these machines can be discovered and started with the shipped image.
func TestDrivers(t *testing.T) {
	edge, err := recipe.Loader{Shipped: recipes.FS()}.Load(recipe.Shipped + "edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range fleet() {
		needed := []string{m.ports[0].driver} // the others are spare, or of the management controller
		for _, d := range m.disks {
			if slices.Contains(names(d), m.root) {
				needed = append(needed, d.driver)
			}
		}
		if len(needed) < 2 {
			t.Errorf("%s: no disk is called %s", m.kind, m.root)
		}
		for _, driver := range needed {
			file := "kernel/drivers/" + driver + ".ko"
			if !recipe.DecideModule(edge.Kernel.Modules, file, true) ||
				!recipe.DecideModule(edge.Kernel.InitrdModules, file, false) {
				t.Errorf("%s: %s is not in the image and its initrd", m.kind, file)
			}
		}
	}
}

// names lists what a disk is called.
func names(d disk) []string {
	all := []string{"/dev/" + d.name, "/dev/disk/by-path/" + d.place}
	for _, name := range d.names {
		all = append(all, "/dev/disk/by-id/"+name)
	}
	return all
}
