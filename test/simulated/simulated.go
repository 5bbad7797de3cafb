// Package simulated plays machines that enroll in a real site and report to it, hundreds in one process.
//
// They speak through the same clients and agents as real hosts, each with a key and connections of its own. They have
// no disk and no components, find nothing wrong unless they are given conditions, and take no
// updates.
package simulated

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/journal"
	"roost/appliance/manager/fault/remote"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
	"roost/images/sleep"
)

// Dial connects a machine to its site.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Site is a running site, as an administrator knows it.
type Site struct {
	URL       string           // URL of a controller
	Root      string           // certificate, PEM
	Authority *trust.Authority // authority with the root key; only new controllers need it
	Admin     *client.Client
	// Conditions returns what a worker finds wrong; nil: nothing.
	Conditions func(*api.Assignment) []api.Condition
	// Configurable makes workers confirm each configuration, as real hosts do. Otherwise the site sends it to them with
	// each response.
	Configurable bool
}

// Machine is a blank machine that becomes a host.
type Machine struct {
	Name        string
	Personality api.Personality
	MAC         string
	Dial        Dial
	Install     func(key *trust.Key, a *api.Assignment) error
}

// Workers admits n workers, and returns once all are in service. They report, with these further parts, until stop is
// called. dial gives each its way to the site.
func (s *Site) Workers(ctx context.Context, n int, dial func(i int) Dial, parts ...host.Part) (stop func(), err error) {
	reporting, off := context.WithCancel(ctx)
	var reports sync.WaitGroup
	stop = func() { off(); reports.Wait() }
	admitting, admitted := errgroup.WithContext(ctx)
	admitting.SetLimit(4)
	var names []string
	raise := make([]func(), n)
	for i := range n {
		m := Machine{
			Name: fmt.Sprintf("simulated-%d", i), Personality: "worker",
			MAC: fmt.Sprintf("52:54:00:02:%02x:%02x", i>>8, i&0xff), Dial: dial(i),
		}
		m.Install = func(key *trust.Key, a *api.Assignment) error {
			id := &trust.Identity{Assignment: a, Node: key.Node, Chain: a.Certificate}
			own := parts
			if s.Configurable {
				own = append(slices.Clip(parts), &configuration{})
			}
			faults, run, err := m.daemon(id, own)
			if err != nil {
				return err
			}
			raise[i] = func() { faults.Reconcile("simulated", s.Conditions(a)) }
			reports.Go(func() { run(reporting) })
			return nil
		}
		names = append(names, m.Name)
		admitting.Go(func() error { return s.Admit(admitted, m) })
	}
	if err = admitting.Wait(); err == nil {
		err = s.Serving(ctx, names...)
	}
	if err != nil {
		stop()
		return nil, err
	}
	if s.Conditions != nil { // only now, because a storm of alarms would slow the enrollments down
		for _, f := range raise {
			f()
		}
	}
	return stop, nil
}

// configuration reports the revision of the last configuration that a worker has received.
type configuration struct{ revision atomic.Int64 }

// Report implements [host.Part].
func (c *configuration) Report(_ context.Context, r *api.Report) error {
	r.Config = c.revision.Load()
	return nil
}

// Apply implements [host.Part].
func (c *configuration) Apply(_ context.Context, o *api.Orders) error {
	if o.Config != nil {
		c.revision.Store(o.Config.Revision)
	}
	return nil
}

// sources is about how many parts of a real host tell the site that they find nothing wrong.
const sources = 20

// daemon returns what keeps a controller busy of a host: its reports, the state of its alarms, and the open question
// who wants its journal.
func (m *Machine) daemon(id *trust.Identity, parts []host.Part) (*fault.Agent, func(context.Context), error) {
	site, err := host.Connect(id, nil, func(c *client.Config) { c.Dial = m.Dial })
	if err != nil {
		return nil, nil, err
	}
	reading, err := host.Connect(id, nil, func(c *client.Config) {
		c.Dial = m.Dial
		c.PingAfter = remote.IdleTimeout
	})
	if err != nil {
		return nil, nil, err
	}
	agent := Worker(site, m.MAC)
	empty := &journal.Agent{Start: func(context.Context, ...string) (io.ReadCloser, error) {
		return io.NopCloser(strings.NewReader("")), nil
	}}
	journals := &remote.Poller{Site: reading, Serve: empty.Serve, Log: agent.Log}
	faults := fault.NewAgent(site, agent.Log)
	for i := range sources {
		faults.Reconcile(fmt.Sprintf("source-%d", i), nil)
	}
	agent.Parts = slices.Concat(agent.Parts, parts, []host.Part{faults, journals})
	return faults, func(ctx context.Context) {
		defer site.Close()
		defer reading.Close()
		var loops sync.WaitGroup
		for _, run := range []func(context.Context) error{journals.Run, faults.Run, agent.Run} {
			loops.Go(func() { _ = run(ctx) }) // all return nil, when ctx ends
		}
		loops.Wait()
	}, nil
}

// Worker returns the agent of a host that has nothing to do but report.
func Worker(site *client.Client, mac string) *host.Agent {
	boot := uuid.NewString()
	return &host.Agent{
		Site: site, Log: slog.New(slog.DiscardHandler),
		Hardware: func() (*api.Inventory, error) { return hardware(mac), nil },
		Parts: []host.Part{host.Facts(func(_ context.Context, r *api.Report) error {
			r.BootID = boot
			r.Origin = "disk"
			r.Healthy = true
			r.Vitals = &api.Vitals{Daemon: 40 << 20, Used: 300 << 20, Peak: 400 << 20, Kernel: 900, Userspace: 3000}
			r.Usage = api.Usage{
				api.GaugeCPU: 0.1234, api.GaugeMemory: 0.4567, api.GaugeDisk: 0.0789, api.GaugeTemperature: 48.5,
				api.GaugeDiskRead: 123456, api.GaugeDiskWrite: 2345678,
				api.GaugeReceive: 3456789, api.GaugeTransmit: 456789,
			}
			return nil
		})},
	}
}

// Serving waits until the named hosts are in service.
func (s *Site) Serving(ctx context.Context, names ...string) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	for {
		all, _, err := s.Admin.Hosts(ctx)
		n := 0
		for _, h := range all {
			if slices.Contains(names, h.Name) && h.Phase == api.InService {
				n++
			}
		}
		if n == len(names) {
			return nil
		}
		if !sleep.For(ctx, time.Second) {
			return fmt.Errorf("%d of %d hosts are in service: %w", n, len(names), errors.Join(ctx.Err(), err))
		}
	}
}

// Admit enrolls a machine and approves it.
func (s *Site) Admit(ctx context.Context, m Machine) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Minute)
	defer cancel()
	pin, err := trust.RootFingerprint(s.Root)
	if err != nil {
		return err
	}
	key, err := trust.NewKey(time.Now())
	if err != nil {
		return err
	}
	machine, err := client.New(client.Config{
		URL: s.URL, Root: []byte(s.Root), Certificate: key.Certificate, Dial: m.Dial,
	})
	if err != nil {
		return err
	}
	defer machine.Close()
	e := api.Enrollment{Origin: "network", BootMAC: m.MAC, BootID: uuid.NewString(), Inventory: *hardware(m.MAC)}
	if err := key.Requests(&e); err != nil {
		return err
	}
	var h *api.Host
	enroll := func() error {
		return persist(ctx, func() (err error) { h, err = machine.Enroll(ctx, e); return err })
	}
	if err := enroll(); err != nil {
		return err
	}
	approval := api.Approval{Personality: m.Personality, Name: m.Name}
	if m.Personality.RunsControlPlane() {
		request, err := s.Admin.AuthorityRequest(ctx, h.ID)
		if err != nil {
			return err
		}
		approval.Authority, err = s.Authority.Controller(request, key.Fingerprint(), time.Now())
		if err != nil {
			return err
		}
	}
	err = s.approve(ctx, h.ID, approval)
	for api.Gone.In(err) { // the approval took so long that the machine counts as silent; a real one keeps reporting
		if err := enroll(); err != nil {
			return err
		}
		err = s.approve(ctx, h.ID, approval)
	}
	if err != nil {
		return err
	}
	var grant *api.Grant
	err = persist(ctx, func() (err error) { grant, err = machine.AwaitGrant(ctx, 10*time.Second); return err })
	if err == nil && grant == nil {
		err = errors.New("the site approved it and gives no grant")
	}
	if err != nil {
		return err
	}
	a, err := trust.Open(grant, trust.Expect{Root: pin, Key: key.Fingerprint(), Nonce: key.Nonce})
	if err != nil {
		return err
	}
	return m.Install(key, a)
}

func (s *Site) approve(ctx context.Context, id string, approval api.Approval) error {
	again := false
	return persist(ctx, func() error {
		_, err := s.Admin.Approve(ctx, id, approval)
		if again && api.Conflict.In(err) { // the site has heard the request whose answer was lost
			return nil
		}
		again = true
		return err
	})
}

// persist calls f until the site answers: on a busy computer connections are given up for lost, and
// the site slows down machines that enroll from one address.
func persist(ctx context.Context, f func() error) error {
	for {
		err := f()
		var answer *api.Problem
		if err == nil || errors.As(err, &answer) && answer.Kind != api.Busy || !sleep.For(ctx, 100*time.Millisecond) {
			return err
		}
	}
}

func hardware(mac string) *api.Inventory {
	i := &api.Inventory{Schema: 1, Memory: 4 << 30}
	i.System.UUID = uuid.NewSHA1(uuid.Nil, []byte(mac)).String()
	i.Firmware.Kind = "uefi"
	i.Firmware.SecureBoot = "enabled"
	i.CPU.Architecture = "amd64"
	i.CPU.Threads = 4
	i.NICs = []api.NIC{{Name: "eth0", MAC: mac}}
	i.Disks = []api.Disk{{Path: "/dev/vda", Size: 20 << 30}}
	return i
}
