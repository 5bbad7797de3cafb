package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/store"
)

// TestPagesFit lists hosts with more evidence than fits into an answer that clients read.
func TestPagesFit(t *testing.T) {
	o := newOffice(t)
	var ids []string
	for i := range 40 {
		ids = append(ids, fmt.Sprintf("w%02d", i))
	}
	log := strings.Split(strings.Repeat(strings.Repeat("x", 999)+"\n", 300), "\n")
	if err := o.store.Each(t.Context(), ids, func(tx *store.Tx, id string) error {
		store.Hosts().Put(tx,
			&api.Host{ID: id, Software: api.Software{Failures: []api.Failure{{Release: "sha256:bad", Log: log}}}})
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	seen := 0
	pages := 0
	after := ""
	for more := true; more; more = after != "" {
		answer := o.call("reader", http.MethodGet, "/v1/hosts?after="+after, "")
		if answer.Body.Len() > 9<<20 {
			t.Errorf("a page of %d bytes", answer.Body.Len())
		}
		var list api.List[api.Host]
		if err := json.Unmarshal(answer.Body.Bytes(), &list); err != nil {
			t.Fatal(err)
		}
		seen += len(list.Items)
		pages++
		after = list.Next
	}
	if seen != 42 || pages < 2 {
		t.Errorf("%d of 42 hosts on %d pages", seen, pages)
	}
}
