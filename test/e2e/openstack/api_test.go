package openstack

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"

	"roost/appliance/lab"
)

// Endpoints of OpenStack, after its address.
const nova, neutron, cinder, glance = ":8774/v2.1/", ":9696/v2.0/", ":8776/v3/", ":9292/v2/"

// object is a JSON object of OpenStack.
type object = map[string]any

// cloud is an operator's access to the APIs of OpenStack. Unlike the stock client, it shows every field of a record.
type cloud struct {
	client *http.Client
	token  struct {
		ID      string
		Project string `json:"project_id"`
	}
}

// signIn gets new credentials, as a new host needs.
func (s *site) signIn(ctx context.Context) (*cloud, error) {
	c := &cloud{}
	if err := s.forgetCloud(); err != nil {
		return nil, err
	}
	if err := s.openstack(ctx, &c.token, "token", "issue"); err != nil {
		return nil, err
	}
	root, err := os.ReadFile(s.Path("cloud", "ca.crt"))
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(root)
	c.client = &http.Client{Transport: &http.Transport{
		DialContext: s.Dial, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true,
	}}
	return c, err
}

// call sends a request with a body in JSON, which may be empty. It decodes the response unless out is nil.
func (c *cloud) call(ctx context.Context, method, path, body string, out any) error {
	request, err := http.NewRequestWithContext(ctx, method, "https://"+lab.Controller+path, bytes.NewBufferString(body))
	if err != nil {
		return err
	}
	request.Header.Set("X-Auth-Token", c.token.ID)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("OpenStack-API-Version", "compute 2.100, volume 3.60")
	response, err := c.client.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	switch {
	case err != nil:
		return err
	case response.StatusCode >= http.StatusMultipleChoices:
		return fmt.Errorf("%s %s: %s: %s", method, path, response.Status, text)
	case out == nil:
		return nil
	}
	return json.Unmarshal(text, out)
}

func (c *cloud) get(ctx context.Context, path string, out any) error {
	return c.call(ctx, http.MethodGet, path, "", out)
}

// record returns the resource in the response to a request for one.
func (c *cloud) record(ctx context.Context, path string) (object, error) {
	var response map[string]object
	err := c.get(ctx, path, &response)
	for _, resource := range response {
		return resource, err
	}
	return nil, err
}

// list returns the resources in the response to a request for a collection.
func (c *cloud) list(ctx context.Context, path, key string) (list []object, err error) {
	var response map[string]json.RawMessage
	if err := c.get(ctx, path, &response); err != nil {
		return nil, err
	}
	err = json.Unmarshal(response[key], &list)
	return list, err
}

// find returns the ID of the only resource in such a response.
func (c *cloud) find(ctx context.Context, path, key string) (string, error) {
	list, err := c.list(ctx, path, key)
	if len(list) != 1 {
		return "", fmt.Errorf("%s has %d resources: %v", path, len(list), err)
	}
	return list[0]["id"].(string), nil
}

// create creates a resource, and returns its ID.
func (c *cloud) create(ctx context.Context, path, body string) (id string, err error) {
	var response map[string]object
	err = c.call(ctx, http.MethodPost, path, body, &response)
	for _, resource := range response {
		id, _ = resource["id"].(string)
	}
	return id, err
}
