package enroll

import (
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/updater/install"
)

// TestFirstStart holds that only the controller of a new site may make a store: one that replaces a lost controller
// restores its backup, or fails, and one that joins others gets their store.
func TestFirstStart(t *testing.T) {
	key, err := trust.NewKey(time.Now())
	if err != nil {
		t.Fatal(err)
	}
	for name, test := range map[string]struct {
		api.Assignment
		founds bool
	}{
		"the first controller":            {api.Assignment{Authority: "chain"}, true},
		"the replacement of a lost one":   {api.Assignment{Authority: "chain", Restore: true}, false},
		"a controller that joins another": {api.Assignment{JoinAuthority: "chain"}, false},
	} {
		files, err := filesOf(key, &test.Assignment, &images.Release{})
		if err != nil {
			t.Fatal(err)
		}
		found := slices.ContainsFunc(files, func(f install.File) bool {
			return strings.HasSuffix(f.Path, "/"+linux.BootstrapFile)
		})
		if found != test.founds {
			t.Errorf("%s may make a store: %v", name, found)
		}
	}
}

// TestInherit gives a controller the configuration of the one that it replaces.
func TestInherit(t *testing.T) {
	had := &spec.Config{
		Revision: 7, Hostname: "c", Provisioning: "52:54:00:00:00:01", Range: "old",
		Shared: spec.Shared{DNS: []string{"10.0.0.53"}},
	}
	same := inherit(had, &spec.Config{Hostname: "c", Provisioning: "52:54:00:00:00:01", Range: "new"})
	if same.Range != "old" || same.Revision != 0 || len(same.DNS) != 1 {
		t.Errorf("the same machine has %+v", same)
	}
	other := inherit(had, &spec.Config{Hostname: "c", Provisioning: "52:54:00:00:00:02", Range: "new"})
	if other.Range != "new" || other.Provisioning != "52:54:00:00:00:02" || len(other.DNS) != 1 {
		t.Errorf("another machine has %+v", other)
	}
}
