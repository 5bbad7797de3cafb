package api

import (
	"testing"

	"roost/images"
)

func TestReleaseMustSupportCephDisks(t *testing.T) {
	current := images.Declare([]images.Component{{Name: images.Ceph, Version: "18.2.7"}})
	for _, test := range []struct {
		name        string
		declaration *images.Declaration
		refused     bool
	}{
		{"current", current, false},
		{"earlier", &images.Declaration{Series: current.Series}, true},
		{"without Ceph", images.Declare(nil), false},
	} {
		release := &Release{}
		release.Declaration = test.declaration
		if why := (SiteData{CephDisks: true}).Check(release, nil); (why != nil) != test.refused {
			t.Errorf("%s: got %v", test.name, why)
		}
	}
}
