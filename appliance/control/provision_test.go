package control

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/spec"
	"roost/pxe"
)

// bootStub is a boot server that ends with err, or when it is told to.
type bootStub struct {
	err error
	say func(string)
}

func (s bootStub) Err() error { return nil }

func (s bootStub) Run(ctx context.Context) error {
	if s.err != nil {
		return s.err
	}
	<-ctx.Done()
	s.say("end")
	return nil
}

// TestProvisionerFollowsConfiguration changes what is wanted of a boot server, and has it fail: it is told, tried
// again, and never ends what runs beside it.
func TestProvisionerFollowsConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said []string
		var broken error
		var mu sync.Mutex // guards said and broken: a timer orders nothing between goroutines
		locked := func(f func()) { mu.Lock(); defer mu.Unlock(); f() }
		say := func(s string) { locked(func() { said = append(said, s) }) }
		p := &provisioner{log: slog.New(slog.DiscardHandler), open: func(config *provisioning) (bootServer, error) {
			switch {
			case config.PXE == "":
				return nil, nil
			case config.Range == "":
				return nil, errors.New("no range")
			}
			say(config.Range)
			stub := bootStub{say: say}
			locked(func() { stub.err = broken })
			return stub, nil
		}}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- p.run(ctx) }()
		expect := func(step, want, trouble string) {
			t.Helper()
			synctest.Wait()
			var got string
			locked(func() {
				got = strings.Join(said, " ")
				said = nil
			})
			if err := p.lastError(); got != want || !strings.Contains(fmt.Sprint(err), trouble) {
				t.Errorf("%s: %q, trouble %v; want %q, %s", step, got, err, want, trouble)
			}
		}
		expect("not configured", "", "nil")
		p.Configure(&spec.Config{PXE: "dhcp"}, nil)
		expect("without a range", "", "no range")
		p.Configure(&spec.Config{PXE: "dhcp", Range: "a"}, nil)
		expect("with one", "a", "nil")
		p.Configure(&spec.Config{PXE: "dhcp", Range: "a", Shared: spec.Shared{NTP: []string{"other"}}}, nil)
		expect("another change", "", "nil")
		locked(func() { broken = errors.New("port taken") })
		p.Configure(&spec.Config{PXE: "dhcp", Range: "b"}, nil)
		expect("another range", "end b", "port taken")
		locked(func() { broken = nil })
		time.Sleep(provisionRetry)
		expect("later", "b", "nil")
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("ended with %v", err)
		}
	})
}

func TestBootInterface(t *testing.T) {
	if _, err := bootInterface(&provisioning{
		Config: spec.Config{PXE: "dhcp", Provisioning: "52:54:00:00:00:99", Range: "10.0.0.10-10.0.0.20"},
	}); err == nil {
		t.Error("an interface that is not there is served")
	}
	list, err := net.Interfaces()
	if err != nil {
		t.Fatal(err)
	}
	for _, i := range list {
		if len(i.HardwareAddr) != 6 {
			continue
		}
		fixed := map[string]netip.Addr{
			"52:54:00:00:00:02": netip.MustParseAddr("10.0.0.2"), "52:54:00:00:00:12": netip.MustParseAddr("10.0.0.12"),
			"52:54:00:00:00:13": netip.MustParseAddr("10.9.0.13"),
		}
		config := &provisioning{fixed: fixed,
			Config: spec.Config{PXE: "dhcp", Provisioning: strings.ToUpper(i.HardwareAddr.String()),
				Range: "10.0.0.10-10.0.0.20",
				Interfaces: []spec.Interface{
					{MAC: i.HardwareAddr.String(), Addresses: []string{"10.0.0.2/24"}, Gateway: "10.0.0.1"},
				}}}
		got, err := bootInterface(config)
		if err != nil {
			t.Fatal(err)
		}
		if text := fmt.Sprintln(
			got.Mode, got.Address, got.Network.Prefix, got.Network.First, got.Network.Last, got.Network.Router,
		); text != "own 10.0.0.2 10.0.0.0/24 10.0.0.10 10.0.0.20 10.0.0.1\n" {
			t.Errorf("got %s", text)
		}
		if r := got.Network.Reservations; len(r) != 2 || r["52:54:00:00:00:12"] != fixed["52:54:00:00:00:12"] {
			t.Errorf("of %v, %v are kept for their machines", fixed, r)
		}
		config.PXE = "proxy"
		config.Range = ""
		if got, err := bootInterface(config); err != nil || got.Mode != pxe.Proxy || got.Network.First.IsValid() {
			t.Errorf("as a proxy: %+v, %v", got, err)
		}
		config.PXE = "dhcp"
		if _, err := bootInterface(config); err == nil || !strings.Contains(err.Error(), "want FIRST-LAST") {
			t.Errorf("without a range: %v", err)
		}
	}
}

// TestBootBridge serves the link that has the address, and offers VMs the site's name servers.
func TestBootBridge(t *testing.T) {
	const mac = "52:54:00:00:00:0a"
	p := &provisioner{}
	p.Configure(&spec.Config{
		PXE: "dhcp", Provisioning: mac, Range: "127.0.0.10-127.0.0.20",
		Interfaces: []spec.Interface{{MAC: mac, Bridge: "lo", Addresses: []string{"127.0.0.1/8"}}},
		Shared: spec.Shared{
			DNS: []string{"127.0.0.1", "192.0.2.53"}, Components: spec.Components{OpenStack: spec.NewOpenStack()},
		},
	}, nil)
	got, err := bootInterface(&p.desired)
	if err != nil || got.Name != "lo" || got.MAC != "" || fmt.Sprint(got.Network.DNS) != "[192.0.2.53]" {
		t.Errorf("got %+v, %v", got, err)
	}
}
