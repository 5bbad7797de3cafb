package fleet

import (
	"maps"
	"testing"
)

// TestPath follows the name servers of a site with the controllers a and b.
func TestPath(t *testing.T) {
	dns := func(site, a, b string) Settings { return Settings{"site/dns": site, "a/dns": a, "b/dns": b} }
	var p Path
	expect := func(step, active string, confirmed Settings, onTrial int) {
		t.Helper()
		if !maps.Equal(p.Confirmed, confirmed) || len(p.onTrial(active)) != onTrial {
			t.Fatalf("%s: %+v", step, p)
		}
	}
	p = p.observe(dns("1", "1", "1"), true)
	expect("the first settings", "a", dns("1", "1", "1"), 0)
	p = p.observe(dns("2", "2", "2"), true).observe(dns("2", "2", "2"), false)
	expect("a change that cuts the link", "a", dns("1", "1", "1"), 2)
	expect("after a failover", "b", dns("1", "1", "1"), 2)
	p = p.observe(dns("3", "3", "3"), false)
	expect("a repair without a link", "a", dns("3", "3", "3"), 0)
	p = p.observe(dns("4", "4", "4"), true).confirm("a", pathFields())
	expect("a confirmed change", "b", dns("4", "4", "4"), 0)
	p = p.observe(dns("4", "4", "typo"), true)
	expect("an override of the standby", "a", dns("4", "4", "4"), 0)
	p = p.observe(dns("5", "5", "typo"), true).confirm("a", pathFields())
	expect("when the standby is active", "b", dns("5", "5", "4"), 1)
}
