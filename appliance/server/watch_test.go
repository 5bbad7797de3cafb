package server

import (
	"bufio"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/store"
)

// TestWatchStartsNow checks that a watch without a revision omits existing hosts, and that the last-seen times of one
// transaction arrive as host events of which only the last has an ID.
func TestWatchStartsNow(t *testing.T) {
	o := newOffice(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.TLS = o.callers["reader"]
		o.handler.ServeHTTP(w, r)
	}))
	defer server.Close()
	response, err := http.Get(server.URL + "/v1/watch?kinds=host")
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	_, err = o.store.Update(t.Context(), func(tx *store.Tx) error {
		for _, host := range []string{"host", "replaced"} {
			store.SetLastSeen(tx, host, time.Date(2040, 1, 2, 0, 0, 0, 0, time.UTC), nil)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	want := []string{"event", "data", "id", "event", "data"}
	var fields []string
	for lines := bufio.NewScanner(response.Body); len(fields) < len(want) && lines.Scan(); {
		field, value, _ := strings.Cut(lines.Text(), ":")
		if field != "" {
			fields = append(fields, field)
		}
		if field == "data" && !strings.Contains(value, "2040-01-02") {
			t.Errorf("got a host from before the watch: %s", value)
		}
	}
	if !slices.Equal(fields, want) {
		t.Errorf("got the fields %q, want %q", fields, want)
	}
}
