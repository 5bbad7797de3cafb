package client

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
)

// TestOperationsOfRelease04 gets the response of a controller that has no such routes, and no codes.
func TestOperationsOfRelease04(t *testing.T) {
	a := newAuthority(t)
	server := a.serve(ServerName, true, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusNotFound)
		fmt.Fprintf(w, `{"detail":"cannot %s %s: no such route","kind":"not-found"}`, r.Method, r.URL.Path)
	}))
	c, err := New(Config{URL: server.URL, Root: a.pem()})
	if err != nil {
		t.Fatal(err)
	}
	_, listErr := c.Operations(t.Context(), api.OperationFilter{})
	_, cancelErr := c.CancelOperation(t.Context(), "1")
	for _, err := range []error{listErr, cancelErr} {
		if !api.CodeNoRoute.In(err) || !strings.Contains(err.Error(), "runs an earlier release") {
			t.Errorf("got %v", err)
		}
	}
	if _, err := c.Operation(t.Context(), ""); !api.NotFound.In(err) || api.CodeNoRoute.In(err) {
		t.Errorf("an empty ID returns %v", err)
	}
}
