package config

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

const leasedAddress = "10.77.0.100"

// behindRouter is a host with a static address from the pool of its router, which is the peer.
type behindRouter struct {
	*wired
	agent  *Agent
	keeper *leaseKeeper
	alarms []api.Condition
	leases string // file of the router
	stop   func() // ends the router's DHCP server
}

func newBehindRouter(w *wired, c *spec.Config) *behindRouter {
	r := &behindRouter{wired: w, agent: w.networkd(), leases: filepath.Join(w.TempDir(), "leases"), stop: func() {}}
	r.agent.Reconcile = func(_ string, conditions []api.Condition) { r.alarms = conditions }
	restart := r.agent.Changed
	r.agent.Changed = func(ctx context.Context, c *spec.Config) error {
		w.ip("route flush exact 0.0.0.0/0") // as the daemon's reload does; the test can only restart systemd-networkd
		return restart(ctx, c)
	}
	r.agent.order(w.T, c)
	w.await("route", "default via 10.77.0.2")
	r.restartHost()
	return r
}

func (r *behindRouter) restartHost() {
	r.keeper = r.agent.newLeaseKeeper()
	r.keeper.wait = time.Second
}

// startRouter replaces the DHCP server by one that has the given lines in its file of leases.
func (r *behindRouter) startRouter(leases string, options ...string) {
	r.stop()
	r.check(os.WriteFile(r.leases, []byte(leases), 0o600))
	r.stop = r.daemon(append([]string{
		"ip", "netns", "exec", "peer", "dnsmasq", "--keep-in-foreground", "--port=0", "--conf-file=/dev/null",
		"--user=root", "--pid-file=", "--no-ping", "--dhcp-leasefile=" + r.leases,
	}, options...)...)
	r.await("netns exec peer cat /proc/net/udp", ":0043 ")
}

// review makes a request, and checks the text of the resulting alarm.
func (r *behindRouter) review(alarm string) {
	r.Helper()
	r.keeper.due = time.Time{}
	r.keeper.review(r.Context())
	if (alarm == "") != (len(r.alarms) == 0) || alarm != "" && !strings.Contains(r.alarms[0].Text, alarm) {
		r.Fatalf("got the alarms %+v, want %q", r.alarms, alarm)
	}
}

// awaitLease waits until the router has leased the address to the client that systemd-networkd would be.
func (r *behindRouter) awaitLease() {
	r.await("netns exec peer cat "+r.leases, leasedAddress+" * 01:52:54:00:00:00:01")
}

// awaitFallback waits until traffic to the internet leaves from another address, which has a prefix.
func (r *behindRouter) awaitFallback(prefix string) {
	r.awaitSource(prefix)
	r.await("address", leasedAddress+"/24")
}

// awaitSource waits until the kernel selects a source address for the internet. It sends nothing.
func (r *behindRouter) awaitSource(address string) {
	r.await("route", "default via")
	r.await("route get 192.0.2.1", "src "+address)
}

const (
	ownPool   = "--dhcp-range=10.77.0.100,10.77.0.109,10m"
	otherPool = "--dhcp-range=10.77.0.150,10.77.0.159,10m"

	otherSubnet = "--dhcp-range=10.78.0.150,10.78.0.159,10m"
)

func leasedInterfaces() *spec.Config {
	c := &spec.Config{Revision: 1, Hostname: "c", Interfaces: static(1, leasedAddress+"/24")}
	c.Interfaces[0].Gateway = "10.77.0.2"
	return c
}

func TestLeaseIsRenewed(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	r := newBehindRouter(w, leasedInterfaces())
	r.review("") // without a server
	r.startRouter("", otherPool, "--dhcp-authoritative")
	r.review("") // the address is outside the pool

	const expiring = "2000000000 52:54:00:00:00:01 " + leasedAddress + " installer 01:52:54:00:00:00:01\n"
	for _, router := range []struct{ leases, option string }{
		{expiring, "--log-dhcp"}, {"", "--dhcp-authoritative"}, {"", "--log-dhcp"},
	} {
		r.startRouter(router.leases, ownPool, router.option)
		r.review("")
		if wait := time.Until(r.keeper.due); r.keeper.refused || wait < 4*time.Minute || wait > 5*time.Minute {
			t.Fatalf("%+v: refused is %v, and the next renewal is in %v", router, r.keeper.refused, wait)
		}
	}
	r.awaitLease()
	r.stop()
	r.review("") // the router restarts

	r.startRouter("", otherPool, "--dhcp-authoritative")
	r.review("") // the admin has taken the address out of the pool
	if !r.keeper.refused || r.agent.lostAddress != "" {
		t.Errorf("refused is %v, and the lost address is %q", r.keeper.refused, r.agent.lostAddress)
	}
}

// TestRouterChangesSubnet uses a bridge, as a host that runs VMs does.
func TestRouterChangesSubnet(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	r := newBehindRouter(w, hostWithText(t, `{"revision": 1, "hostname": "c", "network": {"ethernets": {"eth0": {}},
		"bridges": {"br0": {"interfaces": ["eth0"], "macaddress": "52:54:00:00:00:01", "parameters": {"stp": false},
			"addresses": ["10.77.0.100/24"], "routes": [{"to": "default", "via": "10.77.0.2"}]}}}}`))
	w.ip("-n peer address add 10.78.0.2/24 dev eth0")
	r.startRouter("", otherSubnet)
	r.review("") // no server has granted the address, so the link may have two subnets
	r.startRouter("", ownPool, "--dhcp-authoritative")
	r.review("")
	r.awaitLease()

	r.startRouter("", otherSubnet)
	r.restartHost()
	const alarm = "no longer serves the subnet of the address 10.77.0.100; reserve 10.77.0.100 for 52:54:00:00:00:01"
	r.review(alarm)
	scenario.SawAlarm(t, r.alarms[0].Kind)
	r.awaitFallback("10.78.0.15")
	r.stop()
	r.review(alarm) // silence does not end the fallback
	r.awaitFallback("10.78.0.15")
	r.restartHost()
	if !r.keeper.state.Moved {
		t.Error("a restart has lost the verdict")
	}

	leases, err := os.ReadFile(r.leases)
	r.check(err)
	r.startRouter(string(leases), otherPool, "--dhcp-host=52:54:00:00:00:01,"+leasedAddress)
	r.review("")
	r.awaitLease()
	r.awaitSource(leasedAddress)
}

// TestAddressGivenAway has a host whose lease ended under release 0.4.
func TestAddressGivenAway(t *testing.T) {
	w := wire(t)
	if w == nil {
		return
	}
	r := newBehindRouter(w, leasedInterfaces())
	w.ip("-n switch address add " + leasedAddress + "/24 dev hub")
	r.startRouter("2000000000 52:54:00:00:00:99 "+leasedAddress+" printer *\n",
		"--dhcp-range=10.77.0.100,10.77.0.100,10m", otherPool, "--dhcp-authoritative")
	r.review("already has the address 10.77.0.100")
	r.awaitFallback("10.77.0.15")
	r.stop()
	r.review("already has the address 10.77.0.100") // silence does not end the fallback
	r.awaitFallback("10.77.0.15")
	w.ip("-n switch address flush dev hub")
	r.review("")
	r.awaitSource(leasedAddress)
}
