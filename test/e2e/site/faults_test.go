package site

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mdlayher/arp"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/test/e2e"
	"roost/test/scenario"
)

// siteFault is a fault, and the alarm that it must raise.
type siteFault struct {
	kind, on string                      // the alarm's kind and entity, as displayed
	text     string                      // part of the alarm's text
	inject   func(context.Context) error // nil: the previous fault causes it
	repair   func(context.Context) error // nil: it ends with another one, or by itself
	period   time.Duration               // of the probe that detects it
	lasts    time.Duration               // how long the alarm remains after the repair
}

const namedWithin = 10 * time.Second // from the probe until an alarm is raised or cleared

func (f *siteFault) isIn(list []api.Alarm) *api.Alarm {
	i := slices.IndexFunc(list, func(a api.Alarm) bool {
		return a.Kind == f.kind && a.Name == f.on && e2e.IsPresent(a)
	})
	if i < 0 {
		return nil
	}
	return &list[i]
}

// TestFaults injects the faults that containers can have. Each must raise its alarm, which clears after the repair.
func TestFaults(t *testing.T) {
	s := start(t, "faults")
	s.BuildEdge()
	s.installThree()
	s.Step("the site reports each fault, and its end", s.injectAll)
}

func (s *site) injectAll(ctx context.Context) error {
	strangers, err := s.strangers(ctx)
	if err != nil {
		return err
	}
	return s.injectFaults(ctx, slices.Concat(s.hostFaults(), strangers, s.siteFaults()))
}

// injectFaults injects all faults at once, and checks that each has a pending or active alarm, and that there is no
// other. It then repairs them, and waits until the alarms clear.
func (s *site) injectFaults(ctx context.Context, faults []siteFault) error {
	var before []api.Alarm
	if err := s.Query(ctx, &before, "alarm", "list", "--all"); err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	named := make([]*api.Alarm, len(faults))
	watched := make(chan error, 1)
	// From the start, since a later fault may change the text of an earlier one's alarm, and with it its time.
	go func() { watched <- s.awaitNames(watching, faults, named) }()
	begun := make([]time.Time, len(faults))
	for i, f := range faults {
		if f.inject != nil {
			if err := f.inject(ctx); err != nil {
				stop()
				<-watched
				return fmt.Errorf("%s: %w", f.kind, err)
			}
		}
		begun[i] = time.Now()
	}
	if err := <-watched; err != nil {
		return err
	}
	var errs []error
	for i, a := range named {
		took := max(0, a.Changed.Sub(begun[i]))
		limit := faults[i].period + scenario.Stretch(namedWithin)
		fmt.Fprintf(s.Out, "      after %s: %s %s: %s\n", took.Round(100*time.Millisecond), a.Kind, a.State, a.Text)
		if took > limit {
			errs = append(errs, fmt.Errorf("%s was raised after %s, want %s", a.Kind, took, limit))
		}
	}
	errs = append(errs, s.falseAlarms(ctx, before, faults), s.takeAdvice(ctx, named), s.repairFaults(ctx, faults))
	return errors.Join(errs...)
}

// awaitNames fills in the first matching alarm of each fault.
func (s *site) awaitNames(ctx context.Context, faults []siteFault, named []*api.Alarm) error {
	err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		for i, f := range faults {
			if a := f.isIn(list); a != nil && named[i] == nil && strings.Contains(a.Text, f.text) {
				named[i] = a
			}
		}
		return !slices.Contains(named, nil)
	})
	if err == nil {
		return nil
	}
	var missing []string
	for i, f := range faults {
		if named[i] == nil {
			missing = append(missing, fmt.Sprintf("%s on %s with %q", f.kind, f.on, f.text))
		}
	}
	return fmt.Errorf("%d of %d faults have no alarm: %s: %w", len(missing), len(faults),
		strings.Join(missing, ", "), err)
}

// falseAlarms returns an error for each new active alarm that belongs to none of the faults.
func (s *site) falseAlarms(ctx context.Context, before []api.Alarm, faults []siteFault) error {
	var list []api.Alarm
	if err := s.Query(ctx, &list, "alarm", "list", "--all"); err != nil {
		return err
	}
	var errs []error
	for _, a := range list {
		known := func(b api.Alarm) bool { return a.ID == b.ID }
		meant := func(f siteFault) bool { return a.Kind == f.kind && a.Name == f.on }
		if a.State == api.Active && !slices.ContainsFunc(before, known) && !slices.ContainsFunc(faults, meant) {
			errs = append(errs, fmt.Errorf("unexpected alarm %s on %s: %s", a.Kind, a.Name, a.Text))
		}
	}
	return errors.Join(errs...)
}

// takeAdvice runs the read-only commands that the alarms recommend.
func (s *site) takeAdvice(ctx context.Context, named []*api.Alarm) error {
	reads := []string{"host list", "host health", "host logs", "site config", "site status", "update status", "audit"}
	var errs []error
	for _, a := range named {
		command, ours := strings.CutPrefix(a.Next, "roost ")
		if !ours || strings.Contains(command, "--edit") ||
			!slices.ContainsFunc(reads, func(verb string) bool { return strings.HasPrefix(command+" ", verb+" ") }) {
			continue
		}
		var out strings.Builder
		cmd := s.Command(ctx, strings.Fields(command)...)
		cmd.Stdout = &out
		cmd.Stderr = &out
		if err := s.Run(cmd); err != nil {
			errs = append(errs, fmt.Errorf("%s advises %s: %w: %s", a.Kind, a.Next, err, out.String()))
		}
	}
	return errors.Join(errs...)
}

// repairFaults checks that alarms end with their faults. It does not wait for what a site remembers for an hour.
func (s *site) repairFaults(ctx context.Context, faults []siteFault) error {
	const maxWait = 15 * time.Minute
	for _, f := range faults {
		if f.repair != nil {
			if err := f.repair(ctx); err != nil {
				return fmt.Errorf("%s: %w", f.kind, err)
			}
		}
	}
	start := time.Now()
	limit := time.Duration(0)
	faults = slices.DeleteFunc(slices.Clone(faults), func(f siteFault) bool { return f.period+f.lasts > maxWait })
	if len(faults) == 0 {
		return nil
	}
	for _, f := range faults {
		limit = max(limit, f.period+f.lasts+scenario.Stretch(2*namedWithin))
	}
	var left []string
	s.AllowIdle(limit)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		left = nil
		for _, f := range faults {
			if f.isIn(list) != nil {
				left = append(left, f.kind+" on "+f.on)
			}
		}
		return len(left) == 0
	})
	if err != nil {
		return fmt.Errorf("%s: the alarm remains after the repair: %w", strings.Join(left, ", "), err)
	}
	s.Figure(fmt.Sprintf("from the repair of %d faults to the end of their alarms", len(faults)), e2e.Since(start))
	return nil
}

// siteFaults are those of the site itself.
func (s *site) siteFaults() []siteFault {
	roost := func(args ...string) func(context.Context) error {
		return func(ctx context.Context) error { return s.Roost(ctx, args...) }
	}
	const missing = "worker-1"
	return []siteFault{
		{
			kind: "host-locked-long", on: "worker-0", text: "locked by operator/admin",
			inject: roost("host", "lock", "worker-0", "--wait"), repair: roost("host", "unlock", "worker-0"),
		},
		{
			kind: "messages-undelivered", on: "receiver/office", text: "connection refused",
			inject: roost("receiver", "add", "office", "webhook", "http://"+lab.Gateway+":8025/", "--heartbeat"),
			repair: roost("receiver", "remove", "office"),
		},
		{
			kind: "host-installation-stuck", on: missing, text: "the installation has not started",
			inject: func(ctx context.Context) error { return s.approveDead(ctx, missing) },
			repair: roost("host", "forget", missing),
		},
		{
			kind: "address-conflict", on: "controller-2/link/eth0", text: "02:00:5e:00:53:01 also uses",
			inject: s.takeTwice, period: 30 * time.Second, lasts: 10 * time.Minute,
		},
	}
}

// strangers returns a fault of unauthenticated requests for each controller.
func (s *site) strangers(ctx context.Context) (faults []siteFault, err error) {
	status, err := s.SiteStatus(ctx)
	if err != nil {
		return nil, err
	}
	for _, m := range status.Store.Members {
		on := "address/" + lab.Gateway
		if m.Host != status.Store.Active {
			on = m.Name + "/" + on
		}
		faults = append(faults, siteFault{
			kind: "access-refused-often", on: on, text: "refused 20 times",
			inject: func(ctx context.Context) error { return s.knock(ctx, m.URL) },
			period: 10 * time.Second, lasts: 10 * time.Minute,
		})
	}
	return faults, nil
}

// knock sends unauthenticated requests to a controller.
func (s *site) knock(ctx context.Context, url string) error {
	stranger := http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext:     s.Dial,
	}}
	defer stranger.CloseIdleConnections()
	for range 20 {
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url+"/v1/hosts", nil)
		if err != nil {
			return err
		}
		answer, err := stranger.Do(request)
		if err != nil {
			return err
		}
		answer.Body.Close()
		if answer.StatusCode != http.StatusForbidden {
			return fmt.Errorf("a stranger who asks for the hosts gets %s", answer.Status)
		}
	}
	return nil
}

// approveDead approves a machine that has just lost its power.
func (s *site) approveDead(ctx context.Context, name string) error {
	m := s.Fleet[3]
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, m.MAC(), e2e.Discovered)
	if err != nil {
		return err
	}
	if err := m.PowerOff(); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "approve", h.Name, "--personality", "worker", "--as", name)
}

// takeTwice sends a controller an ARP request from another machine with the same address.
func (s *site) takeTwice(ctx context.Context) error {
	const name = "controller-2"
	h, err := s.AwaitHost(ctx, name, e2e.Serving)
	if err != nil {
		return err
	}
	address, err := netip.ParseAddr(h.Addresses[0])
	if err != nil {
		return err
	}
	to, err := net.ParseMAC(s.MachineOf(name).MAC())
	if err != nil {
		return err
	}
	packet, err := arp.NewPacket(arp.OperationRequest, net.HardwareAddr{2, 0, 0x5e, 0, 0x53, 1}, address, to, address)
	if err != nil {
		return err
	}
	return s.Lab.Do(func() error {
		link, err := net.InterfaceByName(s.Lab.Interface())
		if err != nil {
			return err
		}
		client, err := arp.Dial(link)
		if err != nil {
			return err
		}
		return errors.Join(client.WriteTo(packet, to), client.Close())
	})
}
