package spec

import (
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestAdminSettings shows which settings need an admin, and that the list for operators has no obsolete entry.
func TestAdminSettings(t *testing.T) {
	list := allowList(operatorSettings())
	listed := map[reflect.Type][]string{}
	var unlisted []string
	var visit func(reflect.Type)
	visit = func(owner reflect.Type) {
		for slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map}, owner.Kind()) {
			owner = owner.Elem()
		}
		if owner.Kind() != reflect.Struct || listed[owner] != nil {
			return
		}
		for f := range owner.Fields() {
			switch name := settingName(f); {
			case f.Anonymous:
				visit(f.Type)
			case name == "":
			case list.has(owner, name):
				listed[owner] = append(listed[owner], name)
				visit(f.Type)
			default:
				unlisted = append(unlisted, name)
			}
		}
	}
	visit(reflect.TypeFor[SiteConfig]())
	visit(reflect.TypeFor[Config]())
	for owner, names := range list {
		if len(strings.Fields(names)) != len(listed[owner]) {
			t.Errorf("%s lists %s, and has only %s", owner, names, listed[owner])
		}
	}
	slices.Sort(unlisted)
	want := "auth authorizedKeys backup certificateAuthorities clusterWide diskEncryption firewall modules oidc " +
		"podSecurity proxy sysctl syslog ups"
	if got := strings.Join(unlisted, " "); got != want {
		t.Errorf("an admin is needed for %s, want %s", got, want)
	}
	for name, want := range map[string]bool{"backup": true, "authorizedKeys": true, "sysctl": true, "dns": false,
		"timeZone": false, "updates": false, "": false} {
		if NeedsAdmin(name) != want {
			t.Errorf("NeedsAdmin(%q) is not %t", name, want)
		}
	}
}

// TestForgottenSetting takes a nested setting off the list, as if it were new.
func TestForgottenSetting(t *testing.T) {
	have := reflect.ValueOf(&SiteConfig{})
	next := &SiteConfig{}
	next.Ceph = &Ceph{Disks: []CephDisk{{Path: "/dev/a"}, {Path: "/dev/b", Wipe: true}}}
	list := allowList(operatorSettings())
	if path := list.firstChange(have, reflect.ValueOf(next)); path != nil {
		t.Errorf("%v needs an admin", path)
	}
	list[reflect.TypeFor[CephDisk]()] = "path"
	if got := strings.Join(list.firstChange(have, reflect.ValueOf(next)), "."); got != "ceph.disks.wipe" {
		t.Errorf("got %q", got)
	}
}
