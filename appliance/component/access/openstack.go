package access

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"strings"

	"roost/appliance/api"
)

// OpenStack has an operator's credentials for the site's OpenStack, in the formats that its clients read.
type OpenStack struct {
	site, user, password, keystone, root string
}

// NewOpenStack parses the site's response to an access request.
func NewOpenStack(site string, material *api.Credentials) (*OpenStack, error) {
	c := &OpenStack{site: site, root: material.Authorities["site"]}
	for name, secret := range material.Secrets {
		if user, ok := strings.CutPrefix(name, KeystoneUser); ok {
			c.user = user
			c.password = string(secret)
		}
	}
	if material.Address == "" || c.root == "" || c.password == "" {
		return nil, errors.New("cannot create credentials: the site's response has no address, CA or password")
	}
	c.keystone = "https://" + net.JoinHostPort(material.Address, fmt.Sprint(KeystonePort)) + "/v3"
	return c, nil
}

// Root returns the CA certificate, in PEM, that verifies the site's OpenStack.
func (c *OpenStack) Root() []byte { return []byte(c.root) }

// Clouds returns clouds.yaml, which refers to the CA certificate in the file ca. JSON is valid YAML.
func (c *OpenStack) Clouds(ca string) ([]byte, error) {
	b, err := json.MarshalIndent(map[string]any{"clouds": map[string]any{c.site: map[string]any{
		"auth": map[string]any{"auth_url": c.keystone, "username": c.user, "password": c.password,
			"project_name":     "admin",
			"user_domain_name": "Default", "project_domain_name": "Default"},
		"cacert": ca, "identity_api_version": 3,
	}}}, "", "  ")
	if err != nil {
		return nil, fmt.Errorf("cannot create credentials: %w", err)
	}
	return append(b, '\n'), nil
}

// Shell returns the same credentials as an openrc file.
func (c *OpenStack) Shell(ca string) []byte {
	var b strings.Builder
	for _, pair := range [][2]string{{"AUTH_URL", c.keystone}, {"USERNAME", c.user}, {"PASSWORD", c.password},
		{"PROJECT_NAME", "admin"}, {"USER_DOMAIN_NAME", "Default"},
		{"PROJECT_DOMAIN_NAME", "Default"}, {"CACERT", ca}, {"IDENTITY_API_VERSION", "3"}} {
		b.WriteString(export("OS_"+pair[0], pair[1]))
	}
	return []byte(b.String())
}
