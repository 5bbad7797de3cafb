package vm

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/api/poll/call"
)

// hypervisorLink connects the host h1 to a topic.
type hypervisorLink struct{ poll.Topic }

func (l hypervisorLink) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	out, err := l.Serve(ctx, "h1", in)
	return out, errors.Join(err, ctx.Err())
}

// newSiteWithTill returns a site whose VM ignores a shutdown. Its hypervisor returns failure, or else ends it.
func newSiteWithTill(t *testing.T, failure error) *site {
	s := newSite(t, true)
	s.addHypervisor(func(*api.Host) {})
	s.addTill()
	destroy := func(_ context.Context, id string) (struct{}, error) {
		s.mu.Lock()
		defer s.mu.Unlock()
		if server := s.find("servers", id); failure == nil && server["OS-EXT-STS:task_state"] == "powering-off" {
			setState(server, "stop", "stopped")
			delete(server, "OS-EXT-STS:task_state")
		}
		return struct{}{}, failure
	}
	s.Topic().Reset(1)
	var running sync.WaitGroup
	running.Go(func() {
		(&call.Callee[string, struct{}]{Site: hypervisorLink{s.Topic()}, Handle: destroy}).Run(t.Context())
	})
	t.Cleanup(running.Wait)
	return s
}

func TestPowerOff(t *testing.T) {
	s := newSiteWithTill(t, nil)
	for range 2 { // the second time, it is stopped already
		op := s.await(s.PowerOff(t.Context(), alice, "till"))
		vm, err := s.Show(t.Context(), "till")
		if err != nil || op.State != api.Done || vm.State != api.VMStopped || len(s.requests) != 1 {
			t.Fatalf("%+v leaves %+v after %q: %v", op, vm, s.requests, err)
		}
	}
}

func TestPowerOffEndsAShutdown(t *testing.T) {
	s := newSiteWithTill(t, nil)
	requested := make(chan struct{}, 2)
	s.onChange(func(int) bool {
		requested <- struct{}{}
		return false
	})
	stop, err := s.Stop(t.Context(), alice, "till")
	if err != nil {
		t.Fatal(err)
	}
	<-requested
	forced := s.await(s.PowerOff(t.Context(), alice, "till"))
	stop = s.await(stop, nil)
	if forced.State != api.Done || stop.State != api.Done || len(s.requests) != 1 {
		t.Errorf("%+v and %+v after %q", forced, stop, s.requests)
	}
}

func TestPowerOffReportsItsHost(t *testing.T) {
	s := newSiteWithTill(t, errors.New("libvirt hangs"))
	op := s.await(s.PowerOff(t.Context(), alice, "till"))
	if op.State != api.Failed || !strings.Contains(op.Error, "its host has not confirmed that: libvirt hangs") {
		t.Errorf("got %+v", op)
	}
}

// TestRefusedPowerOffs: none of them may turn into an ordinary stop.
func TestRefusedPowerOffs(t *testing.T) {
	s := newSite(t, true)
	s.addTill()
	refused := func(want string) {
		t.Helper()
		_, err := s.PowerOff(t.Context(), alice, "till")
		if !api.Conflict.In(err) || !strings.Contains(err.Error(), want) || len(s.requests) > 0 {
			t.Errorf("got %v after %q, want %q", err, s.requests, want)
		}
	}
	refused("it is on no host")
	s.addHypervisor(func(h *api.Host) { h.Level = 0 })
	refused("its host runs Roost 0.4")
	s.addHypervisor(func(h *api.Host) { h.Availability = api.Offline })
	refused("its host is offline")
	s.addHypervisor(func(*api.Host) {})
	s.mu.Lock()
	s.find("servers", "t")["OS-EXT-STS:task_state"] = "migrating"
	s.mu.Unlock()
	refused("it is busy: migrating")
}
