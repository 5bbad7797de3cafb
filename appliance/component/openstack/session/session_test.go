package session

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"
)

// keystone is a transport that accepts the password "word", and the latest token that it has issued.
type keystone struct {
	tokens   int
	requests []string
}

func (k *keystone) RoundTrip(r *http.Request) (*http.Response, error) {
	k.requests = append(k.requests, r.Method+" "+r.URL.String())
	w := httptest.NewRecorder()
	var body []byte
	if r.Body != nil {
		body, _ = io.ReadAll(r.Body)
	}
	switch {
	case strings.Contains(string(body), `"password":"word"`):
		k.tokens++
		w.Header().Set("X-Subject-Token", fmt.Sprint(k.tokens))
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"token": {"project": {"id": "p%d"}}}`, k.tokens)
	case r.Header.Get("X-Auth-Token") != fmt.Sprint(k.tokens):
		w.WriteHeader(http.StatusUnauthorized)
	}
	return w.Result(), nil
}

func TestExpiredTokenIsRenewed(t *testing.T) {
	k := &keystone{}
	s, err := Open(t.Context(), k, Login{Address: "fd00::2", User: "nova", Password: "word", Project: "service"})
	if err != nil || s.Project() != "p1" {
		t.Fatalf("got %v, %v", s, err)
	}
	k.tokens++
	compute := s.Service("compute")
	if _, err := compute.Get(t.Context(), compute.ServiceURL("servers"), nil, nil); err != nil || s.Project() != "p3" {
		t.Errorf("got the project %q, %v", s.Project(), err)
	}
	want := strings.Repeat("POST https://[fd00::2]:5000/v3/auth/tokens\nGET https://[fd00::2]:8774/v2.1/servers\n", 2)
	if got := strings.Join(k.requests, "\n") + "\n"; got != want {
		t.Errorf("got the requests\n%s", got)
	}
}

// countedToken is the body of a token, which counts how often it is decoded.
type countedToken struct{ reads int }

func (c *countedToken) MarshalJSON() ([]byte, error) {
	c.reads++
	return []byte(`{"project": {"id": "p"}}`), nil
}

func TestProjectIsDecodedOncePerToken(t *testing.T) {
	s := &Session{Provider: &gophercloud.ProviderClient{}}
	for _, id := range []string{"first", "second"} {
		body := &countedToken{}
		var result tokens.CreateResult
		result.Header = http.Header{"X-Subject-Token": {id}}
		result.Body = map[string]any{"token": body}
		if err := s.Provider.SetTokenAndAuthResult(result); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			if got := s.Project(); got != "p" {
				t.Errorf("got the project %q", got)
			}
		}
		if body.reads != 1 {
			t.Errorf("the %s token was decoded %d times", id, body.reads)
		}
	}
}

func TestWrongPassword(t *testing.T) {
	_, err := Open(t.Context(), &keystone{},
		Login{Address: "10.0.0.2", User: "nova", Password: "x", Project: "service"})
	if !gophercloud.ResponseCodeIs(err, http.StatusUnauthorized) {
		t.Errorf("got %v", err)
	}
}

func TestCache(t *testing.T) {
	var cache Cache
	get := func(key string, failure error) *Session {
		s, err := cache.Get(key, func() (*Session, error) { return &Session{}, failure })
		if !errors.Is(err, failure) {
			t.Fatalf("got %v, want %v", err, failure)
		}
		return s
	}
	first := get("a", nil)
	if get("b", io.EOF) != nil || get("a", nil) != first {
		t.Error("a failed login has replaced the session")
	}
	second := get("b", nil)
	if second == first {
		t.Error("another key has the same session")
	}
	cache.Forget()
	if get("b", nil) == second {
		t.Error("a forgotten session has returned")
	}
}
