package openstack

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gophercloud/gophercloud/v2"
)

// TestClearHidden deletes former images that nobody uses any more, and neither those in use nor what people hid.
func TestClearHidden(t *testing.T) {
	var deleted []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete && r.URL.Path == "/images/used":
			w.WriteHeader(http.StatusConflict)
		case r.Method == http.MethodDelete:
			deleted = append(deleted, r.URL.Path)
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Get("os_hidden") == "true" && r.URL.Query().Get("name") == "edge":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(
				w,
				`{"images":[{"id":"used","os_hidden":true,"roost_sha256":"a"},{"id":"free","os_hidden":true,"roost_sha256":"b"},
				{"id":"peoples","os_hidden":true}]}`,
			)
		default:
			t.Errorf("asked for %s", r.URL)
		}
	}))
	defer server.Close()
	client := &gophercloud.ServiceClient{ProviderClient: &gophercloud.ProviderClient{}, Endpoint: server.URL + "/"}
	if err := clearHidden(t.Context(), client, "edge"); err != nil || !slices.Equal(deleted, []string{"/images/free"}) {
		t.Errorf("deleted %v, %v", deleted, err)
	}
}
