package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestImageSettings(t *testing.T) {
	for _, test := range []struct {
		format, property, want string
		needsSupport           bool
	}{
		{"", "hw_firmware_type", "<nil>", false},
		{"raw", "os_type", "<nil>", false},
		{"iso", "trait:CUSTOM_A", "<nil>", true},
		{"vdi", "os_type", "is not qcow2", true},
		{"", "visibility", "does not begin", false},
		{"", "os_hidden", "reserved", false},
		{"", "hw_tpm_version", "TPM", false},
	} {
		c := &Config{}
		c.OpenStack = &OpenStack{Images: map[string]cloudImage{"os": {URL: "file:///os", Format: test.format,
			SHA256: strings.Repeat("0", 64), Properties: map[string]string{test.property: "x"}}}}
		if got := fmt.Sprint(c.OpenStack.Validate(nil)); !strings.Contains(got, test.want) ||
			c.NeedsImageSupport() != test.needsSupport {
			t.Errorf("%+v: got %s, %v", test, got, c.NeedsImageSupport())
		}
	}
}
