package config

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/spec"
)

// TestProbe asks the kernel of a quiet machine for its addresses, before and after the host has taken them.
func TestProbe(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	const other = "52:54:00:00:00:99"
	w.ip("-n peer link set eth0 address "+other, "-n peer address add fd00:77::2/64 dev eth0 nodad",
		"-n peer address add 10.78.0.2/24 dev eth0", "link set eth0 up", "address add 10.77.0.3/24 dev eth0",
		"address add fd00:77::3/64 dev eth0 nodad", "address add 10.78.0.2/24 dev eth0",
		// The other machine answers for an entire subnet, as a router with proxy ARP does.
		"-n peer link set lo up", "-n peer route add local 10.79.0.0/24 dev lo", "address add 10.79.0.3/24 dev eth0",
		// A second NIC on the same switch answers for the addresses of the first.
		"link add eth1 up type veth peer name second netns switch", "-n switch link set second up master hub")
	for _, port := range []string{"host", "other", "second"} {
		w.await("-d -n switch link show "+port, "state forwarding")
	}
	kernel := &Kernel{}
	for _, address := range []string{"10.77.0.2", "fd00:77::2", "10.78.0.2"} {
		err := kernel.Probe(t.Context(), []netip.Addr{netip.MustParseAddr(address)})
		if !strings.Contains(fmt.Sprint(err), other+" already has the address "+address) {
			t.Errorf("%s: %v", address, err)
		}
	}
	free := parseAddresses(servers("10.77.0.3 10.77.0.4 fd00:77::3 fd00:77::4 192.0.2.1 10.79.0.3 10.79.0.4"))
	if err := kernel.Probe(t.Context(), free); err != nil {
		t.Error(err)
	}

	m := &machine{t: t, state: memory{}}
	m.start()
	m.order(t, &spec.Config{Revision: 1, Hostname: "w", Interfaces: static(1, "10.77.0.3/24")})
	kernel.Site = w.controller("peer", "10.77.0.2")
	m.Network = kernel
	m.order(t, &spec.Config{Revision: 2, Hostname: "w", Interfaces: static(1, "10.77.0.2/24")})
	if m.has.Has("10.77.0.2") || !strings.Contains(fmt.Sprint(m.lastErr), "rolled back: the machine with the MAC "+
		"address "+other) {
		t.Errorf("the host has %v: %v", m.has.Interfaces, m.lastErr)
	}
}

// TestConflictFailsTrial lets another machine answer probes from some time after a change.
func TestConflictFailsTrial(t *testing.T) {
	for name, test := range map[string]struct {
		from    time.Duration
		watches bool          // the agent's own loop runs, and the site is silent while the address is in conflict
		until   time.Duration // by which the host has given the address up
	}{
		"before the change":   {0, false, 0},
		"during the trial":    {7 * time.Second, true, 10 * time.Second},
		"at the confirmation": {time.Second, false, 30 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := &machine{t: t, state: memory{}, nics: []NIC{{MAC: "52:54:00:00:00:01"}}}
			start := time.Now()
			m.taken = func() bool { return time.Since(start) >= test.from }
			m.start()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			if test.watches {
				go m.Run(ctx)
			}
			m.order(t, &spec.Config{Revision: 1, Hostname: "w", Interfaces: static(1, "10.77.0.3/24")})
			next := &spec.Config{Revision: 2, Hostname: "w", Interfaces: static(1, "10.77.0.4/24")}
			next.NTP = servers("ntp.example")
			m.order(t, next)
			time.Sleep(test.until)
			synctest.Wait()
			if !test.watches {
				m.lastResponse = time.Now()
			}
			m.Review(ctx)
			if m.has.Has("10.77.0.4") {
				t.Errorf("%s: the host still has the address", name)
			}
			cancel()
			synctest.Wait()
			m.run(time.Minute, true)
			if !strings.Contains(fmt.Sprint(m.lastErr), "2 was rolled back: taken") ||
				len(m.has.NTP) == 0 {
				t.Errorf("%s: %v, %+v", name, m.lastErr, m.has)
			}
			retry := *next
			m.taken = nil
			retry.Revision = 3
			m.order(t, &retry)
			m.run(time.Minute, true)
			if m.lastErr != nil || !m.has.Has("10.77.0.4") || m.trial != nil {
				t.Errorf("%s: the retry fails: %v", name, m.lastErr)
			}
		})
	}
}
