package access

import (
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestOpenStack writes what clients read, and a shell's quotes hold.
func TestOpenStack(t *testing.T) {
	c, err := NewOpenStack("edge", &api.Credentials{Address: "fd00::2",
		Authorities: map[string]string{"site": "PEM"}, Secrets: map[string][]byte{"user.admin": []byte("it's")}})
	if err != nil {
		t.Fatal(err)
	}
	clouds, err := c.Clouds("/x/ca.crt")
	if err != nil || !strings.Contains(string(clouds), `"auth_url": "https://[fd00::2]:5000/v3"`) {
		t.Errorf("got %s, %v", clouds, err)
	}
	if text := string(c.Shell("/x/ca.crt")); !strings.Contains(text, `export OS_PASSWORD='it'\''s'`+"\n") {
		t.Errorf("got %s", text)
	}
	if _, err := NewOpenStack("edge", &api.Credentials{Address: "10.0.0.2"}); err == nil {
		t.Error("credentials without a password")
	}
}
