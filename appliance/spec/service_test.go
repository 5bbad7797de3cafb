package spec

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestServices(t *testing.T) {
	const address = `{"addresses": ["192.0.2.5/24"]}`
	for text, want := range map[string]string{
		`"a": {"active": 2, "standby": 1}, "b": {"active": "all"}`: "<nil>",

		`"a": ` + address + `, "b": ` + address:    "group a already has the address",
		`"a": {"addresses": ["192.0.2.9/25"]}`:     "group site already has the address",
		`"a": {"addresses": ["192.0.2.5"]}`:        "prefix length",
		`"a": {"active": 2, "addresses": ["x"]}`:   "address for each instance",
		`"a": {"active": 0}`:                       "from 1 to 100",
		`"a": {"active": "all", "volume": "1GiB"}`: "excludes",
		`"a": {"volume": "1GiB"}`:                  "needs Ceph",
		`"a": {"volume": "1G"}`:                    "such as 20GiB",
		`"a": {"standby": 1, "hosts": ["x"]}`:      "need 2 hosts",
		`"site": {}`:                               "want the name",
	} {
		c := &SiteConfig{Addresses: []string{"192.0.2.9/24"}}
		if err := json.Unmarshal([]byte("{"+text+"}"), &c.Services); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(c.Validate()); !strings.Contains(got, want) {
			t.Errorf("%s: %s, want %q", text, got, want)
		}
	}
}

func TestServicePool(t *testing.T) {
	c := &SiteConfig{Services: map[string]Service{"a": {Volume: "1GiB"}, "b": {Volume: "1TiB"}}}
	c.Ceph = &Ceph{}
	c.AddServicePool()
	if !slices.Equal(c.Ceph.Pools, []string{"volumes", ServicePool}) {
		t.Errorf("the pools are %v", c.Ceph.Pools)
	}
}
