package spec

import (
	"fmt"
	"strings"
	"testing"
)

func TestImageSettings(t *testing.T) {
	for _, test := range []struct {
		format, property, want string
	}{
		{"", "hw_firmware_type", "<nil>"},
		{"raw", "os_type", "<nil>"},
		{"iso", "trait:CUSTOM_A", "<nil>"},
		{"vdi", "os_type", "is not qcow2"},
		{"", "visibility", "does not begin"},
		{"", "os_hidden", "reserved"},
		{"", "hw_tpm_version", "TPM"},
	} {
		c := &Config{}
		c.OpenStack = &OpenStack{Images: map[string]cloudImage{"os": {URL: "file:///os", Format: test.format,
			SHA256: strings.Repeat("0", 64), Properties: map[string]string{test.property: "x"}}}}
		if got := fmt.Sprint(c.OpenStack.Validate(nil)); !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %s", test, got)
		}
	}
}
