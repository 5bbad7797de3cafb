package verify

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/appliance/store"
)

type direct struct {
	manager *Manager
	host    string
}

func (d direct) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return d.manager.Serve(ctx, d.host, in)
}

func newManager(t *testing.T, fill func(*store.Tx)) *Manager {
	s, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	if _, err := s.Update(t.Context(), func(tx *store.Tx) error { fill(tx); return nil }); err != nil {
		t.Fatal(err)
	}
	return New(Config{
		Store: s, Host: "active", Log: slog.New(slog.DiscardHandler),
		Blockers: func(*store.Tx, *api.Host) []api.Blocker { return nil },
		CheckBMC: func(_ context.Context, _ store.Actor, host string) (*api.BMC, error) {
			if host == "good" {
				return &api.BMC{State: api.BMCOK}, nil
			}
			return &api.BMC{State: api.BMCDenied}, nil
		},
	})
}

func putHost(tx *store.Tx, name string, edit func(*api.Host)) {
	h := &api.Host{ID: name, Name: name, Phase: api.InService}
	h.Availability = api.Available
	h.Administrative = api.Unlocked
	edit(h)
	store.Hosts().Put(tx, h)
}

// TestChecks checks a good host, a bad one and one that is offline.
func TestChecks(t *testing.T) {
	m := newManager(t, func(tx *store.Tx) {
		putHost(tx, "good", func(*api.Host) {})
		putHost(tx, "bad", func(h *api.Host) { h.OpenStack = &api.OpenStackStatus{Hypervisor: true} })
		putHost(tx, "off", func(h *api.Host) { h.Availability = api.Offline })
		links := func(n int) []api.Link {
			return []api.Link{{MTU: 9000, Addresses: []string{fmt.Sprintf("127.74.46.%d/24", n)}}}
		}
		store.Inventories().PutAs(tx, "good", &api.Inventory{
			Firmware: api.FirmwareInfo{SecureBoot: "enabled"}, PCI: []api.Device{{Group: "1"}}, Links: links(1),
		})
		store.Inventories().PutAs(tx, "bad", &api.Inventory{Links: links(2)})
		store.Configs().PutAs(tx, "bad", &spec.Config{Devices: spec.Devices{{Name: "fast"}}})
		store.Alarms().Put(tx, &api.Alarm{ID: "a", State: api.Active, Condition: api.Condition{
			Kind: "firmware-missing", Entity: "host/bad/device/bnx2", Text: "no firmware",
		}})
	})
	good := t.TempDir()
	if err := errors.Join(os.MkdirAll(filepath.Join(good, linux.StateDir), 0o700),
		linux.Replace(filepath.Join(good, "dev/watchdog0"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	var agents sync.WaitGroup
	t.Cleanup(agents.Wait)
	ahead := func() time.Time { return time.Now().Add(time.Hour) }
	for _, a := range []*Agent{
		{Host: "good", Root: good, Now: time.Now}, {Host: "bad", Root: t.TempDir(), Now: ahead},
	} {
		a.Site = direct{m, a.Host}
		a.Config = func() *spec.Config { return &spec.Config{} }
		agents.Go(func() { a.Run(t.Context()) })
	}
	first, err := m.Start(t.Context(), store.Actor{}, &api.VerificationRequest{})
	again, failed := m.Start(t.Context(), store.Actor{}, &api.VerificationRequest{})
	if err := errors.Join(err, failed); err != nil || again.ID != first.ID {
		t.Fatal(err, first, again)
	}
	m.runner.Execute(t.Context(), first.ID, m.work)
	v, err := m.Show(t.Context())
	if err != nil || v.State != api.Done {
		t.Fatal(v, err)
	}
	var got []string
	for _, r := range v.Results {
		t.Log(r.Name, r.Check, r.Status, r.Detail)
		got = append(got, r.Name+" "+r.Check+" "+string(r.Status))
		if r.Value != nil {
			got = append(got, r.Name+" "+r.Check+" measured")
		}
		if (r.Remedy != "") != (r.Status == api.CheckFailed || r.Status == api.CheckWarning) {
			t.Errorf("%+v has a wrong remedy", r)
		}
	}
	for _, want := range []string{
		"good firmware passed", "good kvm skipped", "good iommu passed", "good watchdog passed", "good bmc passed",
		"good clock measured", "good fsync measured", "good latency skipped", "good mtu passed",
		"good throughput measured", "bad firmware failed", "bad kvm failed", "bad iommu failed", "bad watchdog failed",
		"bad bmc failed", "bad clock failed", "bad fsync failed", "off host failed",
	} {
		if !slices.Contains(got, want) {
			t.Errorf("missing result: %s", want)
		}
	}
}

// brokenOn is a component whose test workloads fail on one host.
type brokenOn string

func (b brokenOn) TestWorkload(_ context.Context, _ *spec.Config, host string, _ time.Duration) error {
	if host == string(b) {
		return errors.New("no room")
	}
	return nil
}

// TestWorkloads tests more nodes than fit into one batch. No host runs the control plane of OpenStack.
func TestWorkloads(t *testing.T) {
	m := newManager(t, func(*store.Tx) {})
	placement := &api.Placement{Servers: api.Instances{{Host: "node-0", State: api.Joined}}}
	var hosts []*subject
	for i := range batchSize + 4 {
		name := fmt.Sprint("node-", i)
		h := &api.Host{ID: name, Name: name}
		h.Components = []api.Component{{Name: "kubernetes"}}
		hosts = append(hosts, &subject{Host: h, config: &spec.Config{}, placement: placement, responds: true})
	}
	hosts[1].Lock = &api.Lock{}
	hosts[2].Personality = "witness"
	hosts[3].Components = append(hosts[3].Components, api.Component{Name: "openstack-compute"})
	hosts[3].OpenStack = &api.OpenStackStatus{Hypervisor: true}
	m.polls.Reset(1)
	var agent sync.WaitGroup
	t.Cleanup(agent.Wait)
	agent.Go(func() {
		(&Agent{
			Site: direct{m, "node-0"}, Config: func() *spec.Config { return &spec.Config{} },
			Components: map[string]Component{"kubernetes": brokenOn("node-11")},
		}).Run(t.Context())
	})
	m.checkWorkloads(t.Context(), hosts)
	special := map[int]string{1: "pod skipped;", 2: "", 3: "pod passed;vm failed;", 11: "pod failed;"}
	for i, s := range hosts {
		got := ""
		for _, r := range s.results {
			got += r.Check + " " + string(r.Status) + ";"
		}
		if want, ok := special[i]; ok && got != want || !ok && got != "pod passed;" {
			t.Errorf("%s has %+v", s.Name, s.results)
		}
	}
}

func TestDrillIsRefused(t *testing.T) {
	lock := func(h *api.Host) {
		h.Lock = &api.Lock{}
		h.Administrative = api.Locked
	}
	m := newManager(t, func(tx *store.Tx) {
		putHost(tx, "unlocked", func(*api.Host) {})
		putHost(tx, "draining", func(h *api.Host) { h.Lock = &api.Lock{} })
		putHost(tx, "trial", func(h *api.Host) { lock(h); h.Software.Trial = true })
		putHost(tx, "active", lock)
	})
	for _, c := range []struct {
		request api.VerificationRequest
		want    string
	}{
		{api.VerificationRequest{Drill: "unlocked", Force: true}, "not locked"},
		{api.VerificationRequest{Drill: "draining", Force: true}, "not locked"},
		{api.VerificationRequest{Drill: "trial", Force: true}, "updating"},
		{api.VerificationRequest{Drill: "active"}, "active controller"},
		{api.VerificationRequest{Drill: "active", DryRun: true}, "<nil>"},
		{api.VerificationRequest{Drill: "active", Force: true}, "<nil>"},
		{api.VerificationRequest{}, "in progress"},
	} {
		if _, err := m.Start(t.Context(), store.Actor{}, &c.request); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v, want %q", c.request, err, c.want)
		}
	}
}
