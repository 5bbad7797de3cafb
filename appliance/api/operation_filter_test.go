package api

import (
	"net/url"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestOperationFilter(t *testing.T) {
	all := []Operation{
		{ID: "a", Kind: OperationUpdate, Subject: "release/edge:2", State: Running},
		{ID: "b", Kind: OperationVM, Subject: "vm/web", State: Done},
		{ID: "c", Kind: OperationLockHost, Subject: "host/web", State: Failed},
		{ID: "d", Kind: OperationVM, Subject: "vm/db", State: Running},
	}
	for i := range all {
		all[i].Started = time.Unix(int64(i), 0)
	}
	for query, want := range map[string]string{
		"": "abcd", "running=true": "ad", "kind=vm": "bd", "kind=other": "", "subject=web": "bc",
		"subject=vm%2Fweb": "b", "subject=vm": "", "limit=3": "acd", "limit=1": "d", "kind=vm&running=true": "d",
	} {
		values, _ := url.ParseQuery(query)
		filter, err := ParseOperationFilter(values)
		got := ""
		for _, op := range filter.Select(all).Items {
			got += op.ID
		}
		if err != nil || got != want || filter.Query().Encode() != query {
			t.Errorf("%s selects %q with %v, want %q", query, got, err, want)
		}
	}
	for _, query := range []string{"running=maybe", "limit=0", "limit=2001", "limit=all"} {
		values, _ := url.ParseQuery(query)
		if _, err := ParseOperationFilter(values); !Invalid.In(err) {
			t.Errorf("%s: got %v", query, err)
		}
	}
}

func TestOperationKindsAreInTheSchema(t *testing.T) {
	field, _ := reflect.TypeFor[Operation]().FieldByName("Kind")
	want := []string{PendingChange, PendingUpgrade, OperationCampaign} // a site's list has none of these
	for _, kind := range OperationKinds() {
		want = append(want, kind.Name)
	}
	slices.Sort(want)
	if got := slices.Sorted(strings.SplitSeq(field.Tag.Get("enum"), ",")); !slices.Equal(got, want) {
		t.Errorf("the enum of Operation.Kind has %v, and OperationKinds has %v", got, want)
	}
}
