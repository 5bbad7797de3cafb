package client

import (
	"io"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
)

// earlierSite responds like a controller of release 0.4, which sends no codes and refuses unknown fields.
type earlierSite struct{}

func (earlierSite) RoundTrip(r *http.Request) (*http.Response, error) {
	respond := func(status int, body string) (*http.Response, error) {
		return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader(body)), Request: r}, nil
	}
	if r.Body != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil || strings.Contains(string(body), "problemCode") {
			return respond(http.StatusBadRequest, `{"kind":"invalid","detail":"cannot read request: unknown field"}`)
		}
	}
	if r.URL.Path != membershipPath {
		return respond(http.StatusNotFound, `{"kind":"not-found","detail":"cannot GET it: no such route"}`)
	}
	return respond(http.StatusOK, `{"problem":"cannot trust this controller: it was retired from site a"}`)
}

func TestEarlierSiteGetsCodes(t *testing.T) {
	c, err := New(Config{URL: "https://localhost", Root: newAuthority(t).pem()})
	if err != nil {
		t.Fatal(err)
	}
	c.http.Transport = earlierSite{}
	if _, err := c.VMs(t.Context()); !api.CodeNoRoute.In(err) || !strings.Contains(err.Error(), "earlier release") {
		t.Errorf("a missing route yields %v with the code %q", err, api.CodeOf(err))
	}
	m, err := c.Membership(t.Context())
	if err != nil || m.ProblemCode != api.CodeControllerRetired {
		t.Fatalf("got %+v, %v", m, err)
	}
	if _, err := c.JoinFleet(t.Context(), m); err != nil {
		t.Errorf("the site refuses its own membership: %v", err)
	}
}
