package command

import (
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/spec/document"
	"roost/images"
)

// TestSeedEarlierRelease installs new sites from a depot that an earlier roost has built.
func TestSeedEarlierRelease(t *testing.T) {
	const bridge = "network: {bridges: {br0: {parameters: {forward-delay: 4}}}}"
	third := &images.Declaration{Features: []string{images.FeatureNetwork}}
	for name, test := range map[string]struct {
		release           *images.Declaration
		network           string
		defaults, warning string
		fails             bool
	}{
		"this release":    {images.Declare(nil), bridge, "netplan", "", false},
		"no section":      {nil, "", "", "", false},
		"another meaning": {third, bridge, "", "parameters.stp of br0 is false instead of true", false},
		"a new setting":   {third, "network: {ethernets: {eno1: {wakeonlan: true}}}", "", "", true},
	} {
		var c spec.Config
		if err := document.Read([]byte("networkDefaults: netplan\n"+test.network), &c); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		err := fitNetwork(&out, &c, test.release)
		if (err != nil) != test.fails || c.NetworkDefaults != test.defaults ||
			!strings.Contains(out.String(), test.warning) || (out.Len() == 0) != (test.warning == "") {
			t.Errorf("%s: defaults %q, %v\n%s", name, c.NetworkDefaults, err, &out)
		}
	}
}
