package diff_test

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"roost/images"
	"roost/images/diff"
	"roost/images/imagestest"
	"roost/images/sbom/sbomtest"
)

func release(t *testing.T, version images.Version, components []images.Component, lines ...string) diff.Release {
	r := diff.Release{
		Document: imagestest.Release("edge", version), Contents: &images.Contents{Components: components},
		Inventory: sbomtest.Inventory(t, append(lines, "deb/debian base-files 13")...),
	}
	r.Document.Loader = imagestest.Release("edge", "1").Loader
	r.Document.Drivers = []string{"nvme"}
	r.Document.Declaration = images.Declare(components)
	return r
}

func text(lists ...[]diff.Change) (all string) {
	for _, list := range lists {
		for _, c := range list {
			line := fmt.Sprintln(c.Kind, c.Name, c.From, c.To, c.Package)
			all += "\n" + strings.Join(strings.Fields(line), " ")
		}
	}
	return all
}

func TestCompare(t *testing.T) {
	a := release(t, "1",
		[]images.Component{{
			Name: "web", Version: "1", Ports: []images.Port{{Number: 80, Protocol: "tcp", Local: true}},
		}},
		"deb/debian up 1.9-1", "deb/debian down 1:1-1", "deb/debian gone 1", "generic rebuilt 1",
		"golang net v1", "golang net v2", "golang same v1",
		"file /etc/motd aa", "file /usr/bin/up aa up", "file /usr/lib/modules/6.12.0-test/same.ko aa")
	b := release(t, "2",
		[]images.Component{{
			Name: "web", Version: "2", Ports: []images.Port{{Number: 80, Protocol: "tcp"}}, Programs: []string{"x 3"},
			State: []images.StateDir{{Path: "/var/lib/web", Rollback: "keep"}},
		}},
		"deb/debian up 1.10-1", "deb/debian down 2-1", "deb/debian new 1", "generic rebuilt 1",
		"golang net v2", "golang same v1",
		"file /usr/bin/up bb up", "file /usr/lib/modules/7/same.ko aa")
	b.Inventory.Packages[3].SHA256 = "other"
	b.Document.Kernel = "7"
	b.Document.Drivers = []string{"ahci"}
	b.Document.CommandLine += " quiet"
	b.Document.Addons = images.Addons{{Name: "nosmt", Arguments: []string{"nosmt"}}}
	b.Document.Gates = b.Document.Gates[:1]
	b.Contents.Units = []string{"web.service"}
	b.Contents.Setuid = []images.Setuid{{Path: "/usr/bin/ping", Mode: "0755", Cap: true}}
	d := diff.Compare(a, b)
	got := text(d.System, d.CommandLine, d.Addons, d.Drivers, d.Components, d.Gates, d.Units, d.Ports, d.Setuid,
		d.State, d.Packages, d.Modules, d.Files)
	const want = `
changed kernel 6.12.0-test 7
added quiet
added nosmt nosmt
added ahci
removed nvme
added program x 3
changed web 1 2
removed daemon unit roostd.service
added web.service
changed 80/tcp web (loopback only) web
added /usr/bin/ping 0755 with capabilities
added /var/lib/web rollback: keep
downgraded down 1:1-1 2-1
removed gone 1
added new 1
rebuilt rebuilt 1 1
upgraded up 1.9-1 1.10-1
changed net v1, v2 v2
removed /etc/motd aa
changed /usr/bin/up aa bb up`
	if got != want || len(d.Blockers)+len(d.NoReturn) > 0 || len(d.NotCompared) != 1 {
		t.Errorf("%s\n%v %v %v", got, d.Blockers, d.NoReturn, d.NotCompared)
	}
	if same := diff.Compare(b, b); !reflect.DeepEqual(same, &diff.Diff{NotCompared: d.NotCompared}) {
		t.Errorf("a release differs from itself: %+v", same)
	}
}

func TestOrderOfArguments(t *testing.T) {
	a := release(t, "1", nil)
	b := release(t, "2", nil)
	a.Document.CommandLine = "console=a console=b"
	b.Document.CommandLine = "console=b console=a"
	if got := diff.Compare(a, b).CommandLine; len(got) != 1 || got[0].Name != "order" {
		t.Errorf("%+v", got)
	}
}

func TestMissingDocuments(t *testing.T) {
	bare := diff.Release{Document: imagestest.Release("edge", "1")}
	full := release(t, "2", []images.Component{{Name: "x"}})
	for _, d := range []*diff.Diff{diff.Compare(bare, full), diff.Compare(full, bare)} {
		if got := text(d.Drivers, d.Components, d.Units, d.Packages); got != "" ||
			strings.Count(fmt.Sprint(d.NotCompared), "edge 1 has no") != 3 {
			t.Errorf("%s\n%q", got, d.NotCompared)
		}
	}
}

func TestSteps(t *testing.T) {
	with := func(version images.Version, component, at string) diff.Release {
		return release(t, version, []images.Component{{Name: component, Version: at}})
	}
	earlier := with("1", "ceph", "18.2.7")
	floor := release(t, "2", nil)
	arm := release(t, "2", nil)
	earlier.Document.Declaration = nil
	floor.Document.Update.RollbackFloor = "2"
	arm.Document.Architecture = "arm64"
	for _, c := range []struct {
		a, b               diff.Release
		blockers, noReturn string
	}{
		{with("1", "kubernetes", "1.36.1"), with("2", "kubernetes", "1.37.0"), "", ""},
		{with("1", "kubernetes", "1.36.1"), with("2", "kubernetes", "1.38.0"), "cannot directly follow 1.36", ""},
		{with("1", "ceph", "18.2.7"), with("2", "ceph", "20.2.0"), "", "cannot go back to 18 after roost"},
		{with("1", "ceph", "20.2.0"), with("2", "ceph", "22.2.0"), "cannot upgrade ceph", "cannot go back to 20"},
		{with("1", "ceph", "20.2.0"), with("2", "ceph", "18.2.7"), "cannot go back from 20", ""},
		{with("1", "openstack-compute", "2:31.0"), with("2", "openstack-compute", "2:33.0"), "", "roost update undo"},
		{earlier, with("2", "ceph", "18.2.8"), "cannot skip Roost 0.4", ""},
		{with("2", "ceph", "18.2.8"), earlier, "edge 1: it was built with a version of Roost before 0.4", ""},
		{release(t, "1", nil), floor, "", "edge 1 is below the rollback floor 2"},
		{floor, release(t, "1", nil), "edge 1 is below the rollback floor 2", ""},
		{release(t, "1", nil), arm, "for arm64, not amd64", ""},
	} {
		d := diff.Compare(c.a, c.b)
		has := func(list []string, want string) bool {
			return (len(list) == 0) == (want == "") && strings.Contains(fmt.Sprint(list), want)
		}
		if !has(d.Blockers, c.blockers) || !has(d.NoReturn, c.noReturn) {
			t.Errorf("blockers %q, want %q; no return %q, want %q", d.Blockers, c.blockers, d.NoReturn, c.noReturn)
		}
	}
}
