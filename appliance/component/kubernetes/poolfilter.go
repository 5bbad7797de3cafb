package kubernetes

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"

	"roost/appliance/component"
	"roost/appliance/component/kubernetes/ingress"
)

// The pool's addresses are addresses of the active controller, so each of its services that listens on the wildcard
// address would answer there: SSH, Roost's API, or OpenStack's dashboard on port 443. A table therefore rejects all
// connections that no rule has translated, and translates ports 80 and 443 of the ingress address to those of HAProxy.

const (
	poolTable = "ip roost-pool"
	poolRules = runDir + "/pool.nft" // copy of the loaded table

)

// poolFilter returns the definition of the table, or "" if there is no pool. The translation precedes those of
// kube-proxy and of host ports.
func (p plan) poolFilter() string {
	pool := p.spec.Pool()
	if pool == nil {
		return ""
	}
	chain := func(hook, kind string, priority int, rules ...string) string {
		return fmt.Sprintf("\tchain %s {\n\t\ttype %s hook %s priority %d; policy accept;\n\t\t%s\n\t}\n",
			hook, kind, hook, priority, strings.Join(rules, "\n\t\t"))
	}
	rules := []string{fmt.Sprintf(
		"ip daddr %s-%s meta l4proto != icmp ct state new ct status ! dnat reject", pool[0], pool[len(pool)-1])}
	// A foreign DHCP server may lease this host an address of the pool, at which it must stay reachable.
	if own, _ := netip.ParseAddr(p.address); slices.Contains(pool, own) {
		rules = slices.Insert(rules, 0, "ip daddr "+p.address+" accept")
	}
	chains := chain("input", "filter", 0, rules...)
	if p.ingressAddress != "" {
		const beforeDNAT = -101
		translate := func(from, to int) string {
			return fmt.Sprintf("ip daddr %s tcp dport %d fib daddr type local dnat to :%d", p.ingressAddress, from, to)
		}
		for _, hook := range []string{"prerouting", "output"} {
			chains += chain(hook, "nat", beforeDNAT, translate(80, ingress.PoolHTTPPort),
				translate(443, ingress.PoolHTTPSPort))
		}
	}
	return "table " + poolTable + " {\n" + chains + "}\n"
}

// loadPoolFilter reconciles the table on a controller. Like [reconciler.signRequests], it acts in the step's check.
func (r *reconciler) loadPoolFilter(ctx context.Context) error {
	copied := component.File{Path: poolRules, Mode: 0o644, Text: r.poolFilter()}
	loaded, _ := os.ReadFile(r.path(poolRules)) // missing: none
	if r.Store == nil ||
		string(loaded) == copied.Text && (copied.Text == "" || r.Machine.HasTable(ctx, poolTable) == nil) {
		return nil
	}
	if err := r.Machine.Load(ctx, "table "+poolTable+" {\n}\ndelete table "+poolTable+"\n"+copied.Text); err != nil {
		return err
	}
	return copied.Write(r.Root)
}
