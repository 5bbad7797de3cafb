package boot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
)

// Memory of each machine, and the reserve of this computer, in bytes.
const (
	fleetMemory   = 2 << 30   // the limit for a discovery boot
	fleetOverhead = 256 << 20 // QEMU's overhead
	fleetSpare    = 4 << 30
)

// fleetMax is how many emulated machines are discovered within half an hour on two CPUs.
const fleetMax = 8

// TestManyMachines boots as many blank machines at once as fit in memory. Their only boot server is the site's
// controller, a container, so that they have the computer to themselves.
func TestManyMachines(t *testing.T) {
	s := start(t, "firmware/fleet")
	s.Virtual = true
	count, err := fleetThatFits()
	if err != nil || count < 2 {
		t.Fatalf("cannot boot %d machines at once here: want memory for two: %v", count, err)
	}
	machines := []e2e.Machine{e2e.Container("c1", "1"), e2e.Container("c2", "1")}
	for n := range min(count, fleetMax) {
		machines = append(machines, e2e.VM(lab.Spec{Name: fmt.Sprintf("m%d", n+1), Memory: fleetMemory}))
	}
	s.BuildEdge()
	s.MakeSite(machines)
	s.Step("discover and install the controller", s.InstallController)
	s.Step(fmt.Sprintf("boot %d blank machines at once, and discover them", len(s.Fleet)), s.discoverFleet)
	s.Step("discover a machine with BIOS firmware, and refuse to install it", s.discoverBIOS)
}

// fleetThatFits is how many machines fit in the memory that this computer has available.
func fleetThatFits() (int, error) {
	text, err := os.ReadFile("/proc/meminfo")
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || fields[0] != "MemAvailable:" {
			continue
		}
		kilobytes, err := strconv.ParseInt(fields[1], 10, 64)
		return int((kilobytes<<10 - fleetSpare) / (fleetMemory + fleetOverhead)), err
	}
	return 0, errors.New("cannot find MemAvailable in /proc/meminfo")
}

// discoverFleet powers all machines on, and waits until the site has discovered each.
func (s *site) discoverFleet(ctx context.Context) error {
	before, err := s.received()
	if err != nil {
		return err
	}
	start := time.Now()
	group, booting := errgroup.WithContext(ctx)
	for _, m := range s.Fleet {
		group.Go(func() error { return m.PowerOn(booting) })
	}
	if err := group.Wait(); err != nil {
		return err
	}
	seen := map[string]time.Duration{} // power-on to check-in, by MAC address
	if err := s.Poll(ctx, 2*time.Second, func() error {
		var hosts []api.Host
		if err := s.Query(ctx, &hosts, "host", "list"); err != nil {
			return err
		}
		for _, h := range hosts {
			if _, known := seen[h.BootMAC]; !known && h.Phase == api.Discovered {
				seen[h.BootMAC] = time.Since(start)
				fmt.Fprintf(s.Out, "      %s %s is discovered after %s, as machine %d\n", h.Name, h.BootMAC,
					e2e.Since(start), len(seen))
			}
		}
		if len(seen) < len(s.Fleet) {
			return fmt.Errorf("the site lists %d of %d machines: %v", len(seen), len(s.Fleet), seen)
		}
		return nil
	}); err != nil {
		return err
	}
	after, err := s.received()
	if err != nil {
		return err
	}
	s.recordFleet(seen, after-before)
	return s.checkFleet(ctx)
}

// discoverBIOS replaces the machines with one that has BIOS firmware.
func (s *site) discoverBIOS(ctx context.Context) error {
	for _, m := range s.Fleet {
		if err := m.PowerOff(); err != nil {
			return err
		}
	}
	m, err := s.Lab.Add(lab.Spec{Name: "bios", BIOS: true, Memory: fleetMemory})
	if err != nil {
		return err
	}
	s.Fleet = append(s.Fleet, m)
	start := time.Now()
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, m.MAC(), e2e.Discovered)
	if err != nil {
		return err
	}
	s.Figure("power-on to check-in with BIOS firmware", e2e.Since(start))
	if err := s.Roost(ctx, "host", "approve", h.Name, "--personality", "worker"); err == nil ||
		!strings.Contains(err.Error(), "needs UEFI") {
		return fmt.Errorf("approval of a machine with BIOS firmware: %v", err)
	}
	return nil
}

func (s *site) recordFleet(seen map[string]time.Duration, bytes int64) {
	var took []time.Duration
	for _, d := range seen {
		took = append(took, d)
	}
	slices.Sort(took)
	round := func(d time.Duration) string { return d.Round(time.Second).String() }
	s.Figure(fmt.Sprintf("power-on to check-in of %d machines at once: first, median, last", len(took)),
		round(took[0])+", "+round(took[(len(took)-1)/2])+", "+round(took[len(took)-1]))
	s.Figure("sent by the boot server: in total, per machine", fmt.Sprintf("%s, %s", e2e.Megabytes(bytes),
		e2e.Megabytes(bytes/int64(len(took)))))
}

// checkFleet checks that each machine is listed once, has a unique identity, and has booted from the network with
// Secure Boot.
func (s *site) checkFleet(ctx context.Context) error {
	if err := s.Roost(ctx, "host", "list"); err != nil {
		return err
	}
	var hosts []api.Host
	if err := s.Query(ctx, &hosts, "host", "list"); err != nil {
		return err
	}
	if len(hosts) != len(s.Fleet)+1 {
		return fmt.Errorf("the site lists %d hosts, want %d", len(hosts), len(s.Fleet)+1)
	}
	distinct := map[string]bool{}
	peak := int64(0)
	for _, m := range s.Fleet {
		i := slices.IndexFunc(hosts, func(h api.Host) bool { return h.BootMAC == m.MAC() })
		if i < 0 {
			return fmt.Errorf("%s with address %s is not listed", m.Name, m.MAC())
		}
		h := &hosts[i]
		if h.UUID != m.UUID() || !slices.Equal(h.MACs, []string{m.MAC()}) || len(h.Conflicts) > 0 ||
			h.Origin != "network" || h.SecureBoot != "enabled" {
			text, _ := json.Marshal(h)
			return fmt.Errorf("%s, whose UUID is %s, is listed as %s", m.Name, m.UUID(), text)
		}
		for _, fact := range append([]string{h.ID, h.Name, string(h.Fingerprint), h.UUID, h.BootID}, h.Addresses...) {
			if fact == "" || distinct[fact] {
				return fmt.Errorf("two machines have %q, one of them %s", fact, h.Name)
			}
			distinct[fact] = true
		}
		if h.Vitals != nil {
			peak = max(peak, h.Vitals.Peak)
		}
	}
	s.Figure("highest memory use in discovery (each has 2048 MiB)", e2e.Megabytes(peak))
	return nil
}

// received returns the bytes that the lab's bridge has received from the controller.
func (s *site) received() (bytes int64, err error) {
	err = s.Lab.Do(func() error {
		text, err := os.ReadFile("/proc/thread-self/net/dev")
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(text)) {
			name, counters, _ := strings.Cut(line, ":")
			if fields := strings.Fields(counters); strings.TrimSpace(name) == "veth-"+s.Controller.Name &&
				len(fields) > 0 {
				bytes, err = strconv.ParseInt(fields[0], 10, 64)
				return err
			}
		}
		return fmt.Errorf("cannot find the port of %s", s.Controller.Name)
	})
	return bytes, err
}
