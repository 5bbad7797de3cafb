package cluster

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/images/sleep"
	"roost/test/e2e"
	"roost/test/scenario"
)

// openstack runs the stock client outside the site, and decodes its JSON unless into is nil.
func (s *site) openstack(ctx context.Context, into any, command string) error {
	args := strings.Fields(command)
	if into != nil {
		args = append(args, "-f", "json")
	}
	out, err := s.stock(ctx, "", append([]string{"sh", "-ec",
		`. cloud/openrc; OS_CACERT=cloud/ca.crt exec timeout 300 openstack "$@"`, "sh"}, args...)...)
	s.Progress("openstack " + command)
	if err != nil || into == nil {
		return err
	}
	return json.Unmarshal([]byte(out), into)
}

func (s *site) fetchCloud(ctx context.Context) error {
	return s.Roost(ctx, "openstack", "credentials", s.Path("access", "cloud"))
}

// prepareGuests uploads the image of test/guest, and admits its clients.
func (s *site) prepareGuests(ctx context.Context) error {
	kernel, initrd, err := s.Guest(ctx)
	ready := e2e.Ready(time.Time{}, "openstack-controller", "openstack-compute")
	if err != nil {
		return err
	}
	if err := s.awaitHost(ctx, first, ready); err != nil {
		return err
	}
	if err := s.fetchCloud(ctx); err != nil {
		return err
	}
	for name, content := range map[string][]byte{"aki": kernel, "ari": initrd, "raw": make([]byte, 1<<20)} {
		if err := os.WriteFile(s.Path("access", name), content, 0o644); err != nil {
			return err
		}
	}
	var parts [2]struct{ ID string }
	for i, kind := range []string{"aki", "ari"} {
		command := fmt.Sprintf("image create %s --disk-format %[1]s --container-format %[1]s --file %[1]s", kind)
		if err := s.openstack(ctx, &parts[i], command); err != nil {
			return err
		}
	}
	if err := s.openstack(ctx, nil,
		fmt.Sprintf("image create guest --disk-format raw --file raw --property kernel_id=%s "+
			"--property ramdisk_id=%s --property os_command_line=console=ttyS0 --property os_shutdown_timeout=1",
			parts[0].ID, parts[1].ID)); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "security group create guests"); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "security group rule create guests --protocol tcp --dst-port 80:81"); err != nil {
		return err
	}
	if err := s.openstack(ctx, nil, "security group rule create guests --protocol icmp"); err != nil {
		return err
	}
	if err := s.await(ctx, func() error { return s.openstack(ctx, nil, "router show edge") }); err != nil {
		return err
	}
	return s.awaitHost(ctx, first, ready)
}

// guest is a VM with a floating address.
type guest struct {
	*site
	name, address string
}

// startGuest creates a VM, and waits until it responds. flags are for openstack server create.
func (s *site) startGuest(ctx context.Context, name, flags string) (*guest, error) {
	var floating struct {
		Address string `json:"floating_ip_address"`
	}
	err := s.openstack(ctx, nil, "--os-compute-api-version 2.74 server create "+name+
		" --flavor guest --image guest --network inner --security-group guests --wait "+flags)
	if err != nil {
		return nil, err
	}
	if err := s.openstack(ctx, &floating, "floating ip create outside"); err != nil {
		return nil, err
	}
	g := &guest{s, name, floating.Address}
	if err := s.openstack(ctx, nil, "server add floating ip "+name+" "+g.address); err != nil {
		return nil, err
	}
	return g, s.await(ctx, func() error { _, err := g.ask(ctx, "write 0"); return err })
}

// host returns the hypervisor of the VM, which must be active.
func (g *guest) host(ctx context.Context) (string, error) {
	var server struct {
		Status string
		Host   string `json:"OS-EXT-SRV-ATTR:host"`
	}
	err := g.openstack(ctx, &server, "server show "+g.name)
	if err == nil && server.Status != "ACTIVE" {
		err = fmt.Errorf("VM %s is %s on %s", g.name, server.Status, server.Host)
	}
	return server.Host, err
}

// reply is the response of test/guest.
type reply struct {
	boot   string
	record int
}

func exchange(conn net.Conn, reader *bufio.Reader, line string, limit time.Duration) (r reply, err error) {
	if err = conn.SetDeadline(time.Now().Add(scenario.Stretch(limit))); err == nil {
		_, err = fmt.Fprintln(conn, line)
	}
	if err == nil {
		line, err = reader.ReadString('\n')
	}
	if err == nil {
		_, err = fmt.Sscan(line, &r.boot, &r.record)
	}
	return r, err
}

// ask sends one line on a new connection.
func (g *guest) ask(ctx context.Context, line string) (reply, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	conn, err := g.Dial(ctx, "tcp", g.address+":81")
	if err != nil {
		return reply{}, err
	}
	defer conn.Close()
	return exchange(conn, bufio.NewReader(conn), line, 10*time.Second)
}

// stream is one TCP connection to a guest, which is never opened again.
type stream struct {
	stop func()

	mu      sync.Mutex // guards the fields below
	last    reply      // that was received
	sent    time.Time  // of its request
	longest time.Duration
	err     error // that ended it
}

// openStream exchanges a line every 20 ms. With writes, each line is the next record.
func (g *guest) openStream(ctx context.Context, writes bool) (*stream, error) {
	conn, err := g.Dial(ctx, "tcp", g.address+":81")
	if err != nil {
		return nil, err
	}
	reader := bufio.NewReader(conn)
	done := make(chan struct{})
	st := &stream{stop: func() { conn.Close(); <-done }}
	st.last, err = exchange(conn, reader, "read", time.Minute)
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	context.AfterFunc(ctx, func() { conn.Close() })
	go func() {
		defer close(done)
		for last, line := st.last, "read"; sleep.For(ctx, 20*time.Millisecond); {
			if writes {
				line = "write " + strconv.Itoa(last.record+1)
			}
			began := time.Now()
			next, err := exchange(conn, reader, line, 3*time.Minute)
			st.mu.Lock()
			st.err = err
			if err == nil {
				last = next
				st.last = next
				st.sent = began
				st.longest = max(st.longest, time.Since(began))
			}
			if time.Since(began) > time.Second {
				fmt.Fprintf(g.Out, "      VM %s paused for %s at %s\n", g.name, e2e.Since(began),
					began.Format(time.TimeOnly))
			}
			st.mu.Unlock()
			if err != nil {
				return
			}
		}
	}()
	return st, nil
}

// unbroken runs an action while a stream is open. The guest must keep its boot ID and the connection.
func (g *guest) unbroken(ctx context.Context, figure string, writes bool, action func() error) error {
	st, err := g.openStream(ctx, writes)
	if err != nil {
		return err
	}
	defer st.stop()
	if err := action(); err != nil {
		return err
	}
	ended := time.Now()
	if err := g.Eventually(ctx, func() error { // a retransmission may end the pause much later
		st.mu.Lock()
		defer st.mu.Unlock()
		if st.err == nil && st.sent.Before(ended) {
			return errors.New("the stream has not continued")
		}
		return nil
	}); err != nil {
		return err
	}
	now, err := g.ask(ctx, "read")
	st.mu.Lock()
	defer st.mu.Unlock()
	if err = errors.Join(err, st.err); err == nil && now.boot != st.last.boot {
		err = fmt.Errorf("VM %s has booted again", g.name)
	}
	g.Figure(figure, st.longest.Round(10*time.Millisecond).String())
	return err
}

// restarted runs an action that stops a guest while it writes. The guest must return with every acknowledged record.
func (g *guest) restarted(ctx context.Context, figure string, action func() error) error {
	st, err := g.openStream(ctx, true)
	if err != nil {
		return err
	}
	defer st.stop()
	began := time.Now()
	if err := action(); err != nil {
		return err
	}
	var now reply
	if err := g.await(ctx, func() error {
		now, err = g.ask(ctx, "read")
		st.mu.Lock()
		defer st.mu.Unlock()
		switch {
		case err != nil:
			return err
		case now.boot == st.last.boot:
			return fmt.Errorf("VM %s has not booted again", g.name)
		case now.record < st.last.record:
			g.T.Errorf("VM %s has record %d, and had acknowledged %d", g.name, now.record, st.last.record)
		}
		g.Figure(figure+": until the guest has booted and responds", e2e.Since(began))
		return nil
	}); err != nil {
		return err
	}
	return g.await(ctx, func() error { return g.runsOnce(ctx) })
}

// runningOn returns the hosts that have a process of the VM.
func (g *guest) runningOn(ctx context.Context) (hosts []string) {
	for name, m := range g.machines {
		if _, err := g.Exec(ctx, m, "grep -q '<nova:name>"+g.name+"<' /run/libvirt/qemu/*.xml"); err == nil {
			hosts = append(hosts, name)
		}
	}
	return hosts
}

// runsOnce checks that the VM is active on exactly one host.
func (g *guest) runsOnce(ctx context.Context) error {
	host, err := g.host(ctx)
	if hosts := g.runningOn(ctx); err == nil && (len(hosts) != 1 || hosts[0] != host) {
		g.T.Errorf("nova has VM %s on %s, and it runs on %v", g.name, host, hosts)
	}
	return err
}
