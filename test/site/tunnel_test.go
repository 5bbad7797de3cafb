package site

import (
	"bufio"
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/lab/redfish"
	"roost/appliance/linux/egress"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/manager/forwarding"
	"roost/appliance/tunnel"
)

// tunnelSite is a site in a fleet. Its controller has a BMC on the loopback, with an echo server on another port.
type tunnelSite struct {
	*member
	fleetKey string
	echo     string       // target of the echo server
	accepted atomic.Int64 // its connections
	strict   atomic.Bool  // the site refuses the loopback, as it does outside of tests
}

// poweredOn is the machine of a BMC that only reports its power.
type poweredOn struct{ redfish.Machine }

func (poweredOn) Running() bool { return true }

func newTunnelSite(t *testing.T) *tunnelSite {
	if os.Getuid() != 0 {
		t.Skip("needs root, to read the kernel's connection tracking")
	}
	m := &member{refusing: &refusing{lab: newLab(t), ctx: t.Context()}, hubAddress: linuxtest.Port(t)}
	s := &tunnelSite{member: m}
	m.allow = func(a netip.Addr) error {
		if s.strict.Load() {
			return egress.RequireRemote(a)
		}
		return onlyLoopback(a)
	}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.controller = m.machine(0)
	m.found(m.ctx, m.controller)
	m.startController(m.controller)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	running.Go(func() { m.controller.run(m.ctx) }) // reports the UUID by which its BMC is identified
	m.await("controller-0", serving)
	m.saveContext()
	m.as("ann")
	words := strings.Fields(
		m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress))
	s.fleetKey = words[len(words)-1]
	m.startHub()
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "controller-0")
	s.startBMC()
	s.startEcho()
	return s
}

func (s *tunnelSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *tunnelSite) listen() net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.check(err)
	s.t.Cleanup(func() { listener.Close() })
	return listener
}

func (s *tunnelSite) startBMC() {
	inventory, _ := s.controller.inventory()
	bmc := &redfish.BMC{
		Machine: poweredOn{}, UUID: inventory.System.UUID, Serial: "S1", Password: "secret",
		Faults: func() []redfish.Fault { return nil },
	}
	listener := s.listen()
	go bmc.Server().ServeTLS(listener, "", "")
	s.write("password", bmc.Password)
	s.run("host bmc controller-0 --user admin --password-file $/password --address https://" + listener.Addr().String())
}

func (s *tunnelSite) startEcho() {
	listener := s.listen()
	s.echo = "bmc/controller-0:" + strconv.Itoa(listener.Addr().(*net.TCPAddr).Port)
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			s.accepted.Add(1)
			go func() {
				defer conn.Close()
				io.Copy(conn, conn)
			}()
		}
	}()
}

// forwardCommand returns roost site forward, for the site's own admin unless the arguments name another site.
func (s *tunnelSite) forwardCommand(args string) *cobra.Command {
	root := &cobra.Command{Use: "roost", SilenceUsage: true, SilenceErrors: true}
	root.AddCommand(command.Site())
	root.PersistentFlags().String("site", filepath.Join(s.dir, "context.json"), "")
	root.SetArgs(strings.Fields("site forward " + args))
	root.SetErr(s.t.Output())
	return root
}

// forward starts the command. It returns the local address, and a function that waits for the command's end.
func (s *tunnelSite) forward(args string) (address string, wait func() error) {
	root := s.forwardCommand(args)
	out, w := io.Pipe()
	root.SetOut(w)
	ended := make(chan error, 1)
	go func() {
		err := root.ExecuteContext(s.ctx)
		w.CloseWithError(err)
		ended <- err
	}()
	wait = sync.OnceValue(func() error { return <-ended })
	s.t.Cleanup(func() { wait() })
	line, err := bufio.NewReader(out).ReadString('\n')
	s.check(err)
	return strings.Fields(line)[1], wait
}

// greet returns a connection on which the echo server has responded.
func greet(address string) (*net.TCPConn, error) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return nil, err
	}
	conn.Write([]byte{1}) // the read reports a failure
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		conn.Close()
		return nil, err
	}
	return conn.(*net.TCPConn), nil
}

// burst opens connections at once. When all are open, each sends data, closes its direction, and reads the data again.
func (s *tunnelSite) burst(address string, count int) {
	var opened, all sync.WaitGroup
	opened.Add(count)
	for range count {
		all.Go(func() {
			conn, err := greet(address)
			opened.Done()
			if err != nil {
				s.t.Error(err)
				return
			}
			defer conn.Close()
			opened.Wait()
			sent := make([]byte, 100<<10)
			rand.Read(sent)
			go func() {
				conn.Write(sent)
				conn.CloseWrite()
			}()
			if got, err := io.ReadAll(conn); err != nil || !bytes.Equal(got, sent) {
				s.t.Errorf("received %d of %d bytes: %v", len(got), len(sent), err)
			}
		})
	}
	all.Wait()
}

// wantReset waits until a connection ends, which must not look like the end of its data.
func (s *tunnelSite) wantReset(conn net.Conn) {
	s.t.Helper()
	defer conn.Close()
	if _, err := io.ReadAll(conn); !errors.Is(err, syscall.ECONNRESET) {
		s.t.Errorf("the connection ends with %v, want a reset", err)
	}
}

// TestTunnels uses roost site forward directly and through a hub.
func TestTunnels(t *testing.T) {
	s := newTunnelSite(t)
	s.carryConnections()
	s.openBMC()
	s.useStdio()
	s.checkRoles()
	s.revokeDirectly()
	s.refuseBadInput()
	s.refuseBrowsers()
	s.refuseStolenHub()
	s.reachLimit()
}

func (s *tunnelSite) carryConnections() {
	calls := func() int { return strings.Count(s.run("fleet audit --limit 1000"), "call site") }
	before := calls()
	address, _ := s.forward(s.echo + " --site hub:lab")
	s.burst(address, 50)
	if got := calls() - before; got != 1 {
		s.t.Errorf("%d calls through the hub, want 1", got)
	}
	if got := strings.Count(s.run("audit -o wide", "operator/fleet:ann"), "open tunnel to BMC"); got != 1 {
		s.t.Errorf("%d audit records, want 1", got)
	}
	open, err := greet(address)
	s.check(err)
	s.stopHub()
	s.wantReset(open)
	s.startHub()
	s.until("host list --site hub:lab", "controller-0")
	s.burst(address, 50)
}

func (s *tunnelSite) reachLimit() {
	address, _ := s.forward(s.echo)
	for range forwarding.MaxPerOperator {
		conn, err := greet(address)
		s.check(err)
		defer conn.Close()
	}
	if _, err := greet(address); err == nil {
		s.t.Error("a connection above the limit works")
	}
	s.run("! site forward "+s.echo, "you have 100 open connections")
}

func (s *tunnelSite) openBMC() {
	address, _ := s.forward("bmc/controller-0 --site hub:lab")
	browser := &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, DisableKeepAlives: true}
	response, err := (&http.Client{Transport: browser}).Get("https://" + address + "/redfish/v1")
	s.check(err)
	defer response.Body.Close()
	if text, err := io.ReadAll(response.Body); err != nil || !bytes.Contains(text, []byte("Systems")) {
		s.t.Errorf("the BMC responds with %s, %v", text, err)
	}
}

func (s *tunnelSite) useStdio() {
	root := s.forwardCommand(s.echo + " --stdio --site hub:lab")
	sent := strings.Repeat(rand.Text(), 100_000)
	var out strings.Builder
	root.SetIn(strings.NewReader(sent))
	root.SetOut(&out)
	if err := root.ExecuteContext(s.ctx); err != nil || out.String() != sent {
		s.t.Errorf("received %d of %d bytes: %v", out.Len(), len(sent), err)
	}
}

func (s *tunnelSite) checkRoles() {
	s.as("bob")
	key := strings.Fields(s.run("operator key"))[0]
	s.as("ann")
	s.run("fleet person add bob --role reader --group shops --key " + key)
	s.as("bob")
	s.run("hub login https://" + s.hubAddress + " --fleet " + s.fleetKey)
	s.until("host list --site hub:lab", "controller-0")
	s.run("! site forward vm/web:22 --site hub:lab", "needs the role operator")
	s.run("! site forward service/shop/web:80 --site hub:lab", "needs the role operator")
	s.run("! site forward "+s.echo+" --site hub:lab", "needs the role admin")
	s.run("! site forward openstack --site hub:lab", "the site does not run OpenStack")
	s.as("ann")
	s.run("audit", "open tunnel to VM", "denied")
}

// revokeDirectly does not use the hub, which ends the calls of its people itself.
func (s *tunnelSite) revokeDirectly() {
	for name, change := range map[string]string{
		"eve": "operator remove eve --yes",
		"joe": "operator add joe --role operator --key KEY --yes --file $/lower.json",
	} {
		s.as(name)
		key := strings.Fields(s.run("operator key"))[0]
		file := filepath.Join(s.dir, name+".json")
		s.run("operator add " + name + " --role admin --key " + key + " --file " + file)
		address, wait := s.forward(s.echo + " --site " + file)
		open, err := greet(address)
		s.check(err)
		s.run(strings.ReplaceAll(change, "KEY", key))
		s.wantReset(open)
		if _, err := greet(address); err == nil {
			s.t.Fatalf("%s connects after roost %s", name, change)
		}
		if err := wait(); !api.Denied.In(err) {
			s.t.Errorf("the command of %s ends with %v", name, err)
		}
	}
	s.as("ann")
}

func (s *tunnelSite) refuseBadInput() {
	closed := linuxtest.Port(s.t)
	port := portOf(closed)
	for args, want := range map[string]string{
		"vm/web:0":                              "want a port from 1 to 65535",
		"vm/web":                                "want vm/NAME:PORT",
		closed:                                  "or through the hub api, kubernetes or ssh",
		"openstack --stdio":                     "is a proxy",
		s.echo + " --stdio --port 0":            "not both",
		"bmc/nobody":                            "nobody",
		"vm/web:22":                             "the site does not run OpenStack",
		"service/shop/web:80":                   "does not run Kubernetes",
		"bmc/controller-0:" + port + " --stdio": "connection refused",
		s.echo + " --port " + portOf(s.address): "choose another port",
	} {
		s.run("! site forward "+args+" --site hub:lab", want)
	}
	s.strict.Store(true)
	defer s.strict.Store(false)
	s.run("! site forward bmc/controller-0", "127.0.0.1 is not the address of another machine")
}

func portOf(address string) string {
	_, port, _ := net.SplitHostPort(address)
	return port
}

// refuseBrowsers sends what a page would that has the admin's certificate, and what another program could.
func (s *tunnelSite) refuseBrowsers() {
	target, err := tunnel.ParseTarget(s.echo)
	s.check(err)
	port := strconv.Itoa(int(target.Port))
	before := s.accepted.Load()
	for _, test := range []struct {
		transport           http.RoundTripper
		port, header, value string
		want                int
	}{
		{s.admin.MultiplexedTransport(), port, "Origin", "https://shop.example", http.StatusForbidden},
		{s.admin.MultiplexedTransport(), port, "Sec-Fetch-Site", "same-origin", http.StatusForbidden},
		{s.admin.MultiplexedTransport(), "0", "Accept", "*/*", http.StatusBadRequest},
		{s.admin.Transport(), port, "Accept", "*/*", http.StatusBadRequest}, // HTTP/1.1
	} {
		request, err := http.NewRequestWithContext(s.ctx, http.MethodPost,
			s.admin.URL()+target.Path()+"?port="+test.port, nil)
		s.check(err)
		request.Header.Set(test.header, test.value)
		response, err := test.transport.RoundTrip(request)
		s.check(err)
		response.Body.Close()
		if response.StatusCode != test.want || s.accepted.Load() != before {
			s.t.Errorf("port %s with %s: status %d", test.port, test.header, response.StatusCode)
		}
	}
}

// refuseStolenHub has a mock with the hub's key call the site, and send its own requests.
func (s *tunnelSite) refuseStolenHub() {
	s.stopHub()
	thief := s.startMockHub()
	before := s.accepted.Load()
	for _, own := range []*tls.Certificate{{}, thief.certificate} {
		site, err := client.New(client.Config{
			URL: "https://lab.fleet.roost.internal", Root: []byte(s.file.Root), Tunnel: true,
			Certificate: func() (*tls.Certificate, error) { return own, nil },
			Dial:        func(ctx context.Context, _, _ string) (net.Conn, error) { return thief.call(ctx) },
		})
		s.check(err)
		tunnels := site.Tunnels()
		for _, text := range []string{s.echo, "vm/web:22", "service/shop/web:80", "openstack"} {
			target, err := tunnel.ParseTarget(text)
			s.check(err)
			_, opened := tunnels.Open(s.ctx, target)
			_, checked := tunnels.Check(s.ctx, target)
			if !api.Denied.In(opened) || !api.Denied.In(checked) || s.accepted.Load() != before {
				s.t.Errorf("%s: %v; %v", text, opened, checked)
			}
		}
		tunnels.Close()
	}
}
