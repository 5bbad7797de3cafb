package forwarding

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/tunnel"
	"roost/images"
)

func addresses(texts ...string) (list []netip.Addr) {
	for _, text := range texts {
		list = append(list, netip.MustParseAddr(text))
	}
	return list
}

// site is a manager whose components return the values of its fields. Its other host is 10.77.0.12.
type site struct {
	*Manager
	t       *testing.T
	vm      vm.Endpoints
	leases  []netip.Addr
	bmc     api.BMC
	pod     netip.AddrPort
	lookups atomic.Int64
	ahead   atomic.Int64 // nanoseconds by which the clock has advanced
}

func newSite(t *testing.T) *site {
	t.Parallel()
	s := &site{t: t}
	records := must(store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"}))
	t.Cleanup(records.Close)
	self := &spec.Config{}
	self.Kubernetes = &spec.Kubernetes{}
	s.Manager = New(Config{
		BMCs:  func(*store.Tx) []string { return []string{"10.77.0.13"} },
		Store: records,
		VM: func(context.Context, string) (*vm.Endpoints, error) {
			s.lookups.Add(1)
			nics := slices.Clone(s.vm.NICs)
			return &vm.Endpoints{ID: "id", Name: "web", FloatingIPs: s.vm.FloatingIPs, NICs: nics}, nil
		},
		Pod: func(context.Context, kubernetes.BackendQuery) (kubernetes.Backend, error) {
			return kubernetes.Backend{Pod: "web-0", Address: s.pod}, nil
		},
		BMC:    func(context.Context, string) (*api.BMC, error) { return &s.bmc, nil },
		Self:   func(*store.Tx) *spec.Config { return self },
		Hosts:  func(*store.Tx) []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix("10.77.0.12/32")} },
		Leases: func(*store.Tx, net.HardwareAddr) []netip.Addr { return s.leases },
		Now:    func() time.Time { return time.Unix(0, s.ahead.Load()) },
	})
	s.setRole("admin")
	return s
}

func (s *site) update(change func(*store.Tx)) {
	must(s.config.Store.Update(s.t.Context(), func(tx *store.Tx) error {
		change(tx)
		return nil
	}))
}

func (s *site) setRole(role string) {
	operators := map[images.Digest]string{key("ann"): api.OperatorEntry("ann", role)}
	s.update(func(tx *store.Tx) { store.Sites().Put(tx, &api.Site{Operators: operators}) })
}

func key(name string) images.Digest { return images.DigestOf([]byte(name)) }

func request(name, target string) Request {
	by := store.Actor{Name: "operator/" + name, Role: "admin"}
	return Request{By: by, Key: key(name), Target: must(tunnel.ParseTarget(target))}
}

// reaches resolves a target again, and checks the greeting of its server or the error.
func (s *site) reaches(target, want string) {
	s.t.Helper()
	s.ahead.Add(int64(lookupLifetime))
	var got string
	err := s.Connect(s.t.Context(), request("ann", target), func(_ context.Context, conn *net.TCPConn) {
		got = "reached " + string(must(io.ReadAll(conn)))
	})
	if err != nil {
		got = err.Error()
	}
	if !strings.Contains(got, want) {
		s.t.Errorf("%s: got %q, want %q", target, got, want)
	}
}

func (s *site) audited() (lines []string) {
	s.config.Store.View(s.t.Context(), func(tx *store.Tx) error {
		for _, r := range store.Records().List(tx) {
			lines = append(lines, fmt.Sprintf("%s: %s: %s: %s", r.Actor, r.Action, r.Subject, r.Detail))
		}
		return nil
	})
	return lines
}

func TestGuestReachesOnlyItself(t *testing.T) {
	s := newSite(t)
	macs := enterLAN(t, "guest", "printer", "worker")
	serve(t, ":22", "controller")
	for _, test := range []struct{ reported, leased, want string }{
		{"10.77.0.10", "", "reached guest"},
		{"fd00:77::10", "", "reached guest"},
		{"", "10.77.0.10", "reached guest"},
		{"10.77.0.2 10.77.0.12", "10.77.0.10", "reached guest"},
		{"", "", "its address is unknown"},
		{"10.77.0.11", "", "10.77.0.11:22: no response from the VM's MAC address fa:16:3e:00:00:0a"},
		{"10.77.0.2", "", "its address 10.77.0.2 is not the address of another machine"},
		{"", "10.77.0.12", "10.77.0.12 belongs to a host of the site"},
		{"", "127.0.0.1", "its address 127.0.0.1 is not the address of another machine"},
		{"10.99.0.7", "", "cannot verify behind a router"},
	} {
		s.vm.NICs = []vm.PhysicalNIC{{MAC: macs["guest"], Reported: addresses(strings.Fields(test.reported)...)}}
		s.leases = addresses(strings.Fields(test.leased)...)
		s.reaches("vm/web:22", test.want)
	}
	s.leases = addresses("10.77.0.10")
	s.reaches("vm/web:23", "cannot open a tunnel to vm/web:23: 10.77.0.10:23: connect: connection refused")
	s.vm.NICs = []vm.PhysicalNIC{{MAC: macs["printer"], Reported: addresses("10.77.0.11")}}
	s.reaches("vm/web:22", "reached printer") // so only the filter has kept the guest's tunnel from it
	s.vm.NICs = nil
	s.vm.FloatingIPs = addresses("10.77.0.13")
	s.reaches("vm/web:22", "10.77.0.13 belongs to the BMC of a host")
}

// TestRedirection has a rule as kube-proxy writes it for a service whose external IP is that of the target.
func TestRedirection(t *testing.T) {
	s := newSite(t)
	enterLAN(t, "target", "printer")
	serve(t, ":22", "controller")
	s.vm.FloatingIPs = addresses("10.77.0.10")
	s.pod = netip.MustParseAddrPort("10.77.0.10:22")
	s.bmc.Address = "https://10.77.0.10:22"
	reachAll := func(want string) {
		t.Helper()
		for _, target := range []string{"vm/web:22", "service/shop/web:80", "bmc/worker-0"} {
			s.reaches(target, want)
		}
	}
	reachAll("reached target")
	shell(t, `nft 'add table inet t; add chain inet t output { type nat hook output priority -100; };
		add rule inet t output ip6 daddr fd00:77::11 dnat ip6 to fd00:77::10'`)
	reachAll("reached target")
	s.bmc.Address = "https://[fd00:77::10]:22"
	s.reaches("bmc/worker-0", "reached target")
	s.bmc.Address = "https://[fd00:77::11]:22"
	s.reaches("bmc/worker-0", "this host redirects it to [fd00:77::10]:22")
	s.bmc.Address = "https://10.77.0.10:22"
	for _, to := range []string{"10.77.0.11", "10.77.0.2"} {
		shell(t, "nft insert rule inet t output ip daddr 10.77.0.10 dnat ip to "+to)
		reachAll("this host redirects it to " + to + ":22")
	}
}

func TestForbiddenAddresses(t *testing.T) {
	s := newSite(t)
	enterLAN(t, "bmc")
	serve(t, ":22", "controller")
	for _, host := range []string{
		"127.0.0.1", "[::1]", "[::ffff:127.0.0.1]", "localhost", "0.0.0.0", "169.254.7.7", "224.0.0.1", "10.77.0.2",
		"10.77.0.12",
	} {
		s.bmc.Address = "https://" + host + ":22"
		s.reaches("bmc/worker-0", egress.ErrForbidden.Error())
	}
	s.pod = netip.MustParseAddrPort("10.77.0.2:22")
	s.reaches("service/shop/web:80", egress.ErrForbidden.Error())
	s.bmc.Address = "ipmi://10.77.0.10:623"
	s.reaches("bmc/worker-0", "10.77.0.10:443: connect: connection refused")
	s.reaches("bmc/worker-0:22", "reached bmc")
	s.bmc.State = api.BMCWrongMachine
	s.reaches("bmc/worker-0:22", "another machine may have the BMC's address")
}

func TestOpenStackHasOnlyItsPublicPorts(t *testing.T) {
	s := newSite(t)
	enterLAN(t)
	for _, port := range []string{"22", "5000", "8774", "8775"} {
		serve(t, ":"+port, "port "+port)
	}
	place := func(address string) {
		s.update(func(tx *store.Tx) {
			store.Placements().Put(tx, &api.Placement{OpenStack: api.Instances{{Host: "c", Address: address}}})
		})
	}
	place("10.77.0.2")
	s.reaches("openstack", "the site does not run OpenStack")
	config := &spec.Config{}
	config.OpenStack = &spec.OpenStack{}
	s.update(func(tx *store.Tx) { store.Configs().PutAs(tx, "c", config) })
	s.reaches("openstack", "reached port 5000")
	s.reaches("openstack:8774", "reached port 8774")
	s.reaches("openstack:8775", "want one of the ports of its APIs")
	s.reaches("openstack:22", "want one of the ports of its APIs")
	place("127.0.0.1")
	s.reaches("openstack", egress.ErrForbidden.Error())
}

// TestGuestPeers checks for random VMs that the address of a NIC is never used without its MAC address.
func TestGuestPeers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	pool := addresses("10.77.0.10", "10.77.0.11", "10.99.0.7", "127.0.0.1", "169.254.7.7", "fd00:77::10", "::")
	local := []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("127.0.0.1/8")}
	some := func() []netip.Addr {
		return slices.DeleteFunc(slices.Clone(pool), func(netip.Addr) bool { return random.IntN(6) > 0 })
	}
	for range 1000 {
		nic := vm.PhysicalNIC{MAC: net.HardwareAddr{2, 0, 0, 0, 0, 1}, Assigned: some(), Reported: some()}
		e := &vm.Endpoints{FloatingIPs: some(), NICs: []vm.PhysicalNIC{nic}}
		peers, err := guestPeers(e, 22, local, egress.RequireRoutable)
		if (err == nil) != (len(peers) > 0) || len(peers) > maxPeers {
			t.Fatalf("%+v: %v, %v", e, peers, err)
		}
		for _, p := range peers {
			address := netip.MustParseAddr(p.host)
			isFloating := slices.Contains(e.FloatingIPs, address)
			if !address.IsGlobalUnicast() || !isFloating && (p.mac == nil || !local[0].Contains(address)) {
				t.Fatalf("%+v has the peer %+v", e, p)
			}
		}
	}
}

func TestBurstCostsOneLookupAndOneRecord(t *testing.T) {
	s := newSite(t)
	burst := func(name string, lookups int64, records int) {
		t.Helper()
		var all sync.WaitGroup
		for range 50 {
			all.Go(func() { must(s.Check(t.Context(), request(name, "vm/web:22"))) })
		}
		all.Wait()
		if got := s.audited(); s.lookups.Load() != lookups || len(got) != records {
			t.Fatalf("%d lookups, want %d; records %q, want %d", s.lookups.Load(), lookups, got, records)
		}
	}
	s.config.Allow = egress.RequireRoutable // this computer may have any address
	s.vm.FloatingIPs = addresses("192.0.2.1")
	burst("ann", 1, 1)
	burst("bob", 2, 2)
	s.ahead.Add(int64(lookupLifetime))
	burst("ann", 3, 2)
	s.ahead.Add(int64(auditInterval - lookupLifetime))
	burst("ann", 4, 3)
	s.vm.FloatingIPs = addresses("192.0.2.2")
	s.ahead.Add(int64(lookupLifetime))
	burst("ann", 5, 4)
	if got, want := s.audited()[3], "operator/ann: open tunnel to VM: vm/web: id at 192.0.2.2:22"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestLimits(t *testing.T) {
	s := newSite(t)
	var release func()
	fill := func(name string, want int, refusal string) {
		t.Helper()
		for n := 0; ; n++ {
			_, next, err := s.reserve(t.Context(), request(name, "openstack"))
			if err == nil {
				release = next
				continue
			}
			if n != want || !api.Busy.In(err) || !strings.Contains(err.Error(), refusal) {
				t.Fatalf("%s after %d connections: %v", name, n, err)
			}
			return
		}
	}
	fill("ann", MaxPerOperator, "you have 100")
	fill("bob", MaxPerOperator, "you have 100")
	fill("eve", MaxPerSite-2*MaxPerOperator, "the site has 250")
	release()
	fill("joe", 1, "the site has 250")
}

func TestDemotionAndFailoverEndConnections(t *testing.T) {
	s := newSite(t)
	epoch, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { s.Run(epoch) })
	toService, _, _ := s.reserve(t.Context(), request("ann", "service/kube-system/dns:53"))
	toVM, _, _ := s.reserve(t.Context(), request("ann", "vm/web:22"))
	s.endDemoted(t.Context())
	if toService.Err() != nil {
		t.Error("a connection has ended without a change")
	}
	s.setRole("operator")
	<-toService.Done()
	if toVM.Err() != nil {
		t.Error("the connection to the VM has ended, for which the role is enough")
	}
	end()
	running.Wait()
	if toVM.Err() == nil {
		t.Error("a connection outlasts the epoch")
	}
}
