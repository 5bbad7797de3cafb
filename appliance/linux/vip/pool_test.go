package vip

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// bePool is beHolder for a pool.
func bePool(ctx context.Context, owned []netip.Addr, addresses []string) {
	p := NewPool(slog.New(slog.DiscardHandler))
	var list []netip.Addr
	for _, text := range addresses {
		list = append(list, netip.MustParsePrefix(text).Addr())
	}
	p.Inherit(owned)
	go func() {
		p.Configure(list)
		for last := ""; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
			if now := fmt.Sprint(p.Err(), " owns ", p.Owned()); now != last {
				last = now
				fmt.Println(now)
			}
		}
	}()
	p.Run(ctx)
}

// TestPool holds all addresses but the one that another machine has, and moves them after a crash.
func TestPool(t *testing.T) {
	t.Parallel()
	m := network(t, 3)
	a := m[0]
	b := m[1]
	client := m[2]
	a.serve("a")
	b.serve("b")
	held := []string{"10.77.0.40/32", "10.77.0.42/32"}
	taken := "10.77.0.41/32"
	check(client.link.AddrAdd(client.nic, must(netlink.ParseAddr(taken))))
	first, said := a.hold("", held[0], taken, held[1])
	said("has it, too; take it from that machine, or choose another with 'roost site config --edit' " +
		"owns [10.77.0.40 10.77.0.42]")
	for _, address := range held {
		client.reach(address, "a")
	}
	check(first.Process.Kill())
	first.Wait()
	b.hold(strings.Join(held, " "), held...)
	for _, address := range held {
		client.reach(address, "b")
		a.await(address, false)
	}
}
