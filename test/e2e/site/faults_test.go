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

// siteFault is something that goes wrong on a site, and the alarm that has to name it.
type siteFault struct {
	kind, on string                      // of the alarm, and what it is about, as people see both
	says     string                      // what its text has to say
	put      func(context.Context) error // nil: it is there already, or comes with the one before
	repair   func(context.Context) error // nil: it ends with another one, or by itself
	looks    time.Duration               // between two looks that can find it
	lasts    time.Duration               // for which the site remembers it after its end
}

const namedWithin = 10 * time.Second // of the look, as the end of a fault

func (f *siteFault) isIn(list []api.Alarm) *api.Alarm {
	i := slices.IndexFunc(list, func(a api.Alarm) bool {
		return a.Kind == f.kind && a.Name == f.on && e2e.IsPresent(a)
	})
	if i < 0 {
		return nil
	}
	return &list[i]
}

// TestFaults puts into a site the faults that containers can show. Each must raise its alarm, which ends with it.
func TestFaults(t *testing.T) {
	s := start(t, "faults")
	s.BuildEdge()
	s.installThree()
	s.Step("the site reports each fault, and its end", s.nameAll)
}

func (s *site) nameAll(ctx context.Context) error {
	strangers, err := s.strangers(ctx)
	if err != nil {
		return err
	}
	return s.nameFaults(ctx, slices.Concat(s.hostFaults(), strangers, s.siteFaults()))
}

// nameFaults puts faults into the site, all at once, and demands that it names each, pending or standing, and nothing
// else. Then it repairs them, and demands that the alarms end.
func (s *site) nameFaults(ctx context.Context, faults []siteFault) error {
	var before []api.Alarm
	if err := s.Query(ctx, &before, "alarm", "list", "--all"); err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	named, watched := make([]*api.Alarm, len(faults)), make(chan error, 1)
	// From the start, since a later fault may change the text of an earlier one's alarm, and with it its time.
	go func() { watched <- s.awaitNames(watching, faults, named) }()
	begun := make([]time.Time, len(faults))
	for i, f := range faults {
		if f.put != nil {
			if err := f.put(ctx); err != nil {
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
	var wrong []error
	for i, a := range named {
		took, limit := max(0, a.Changed.Sub(begun[i])), faults[i].looks+scenario.Stretch(namedWithin)
		fmt.Fprintf(s.Out, "      after %s: %s %s: %s\n", took.Round(100*time.Millisecond), a.Kind, a.State, a.Text)
		if took > limit {
			wrong = append(wrong, fmt.Errorf("%s was named after %s, wanted %s", a.Kind, took, limit))
		}
	}
	wrong = append(wrong, s.falseAlarms(ctx, before, faults), s.takeAdvice(ctx, named), s.repairFaults(ctx, faults))
	return errors.Join(wrong...)
}

// awaitNames fills in the alarm of each fault as it was when it first named it.
func (s *site) awaitNames(ctx context.Context, faults []siteFault, named []*api.Alarm) error {
	err := s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		for i, f := range faults {
			if a := f.isIn(list); a != nil && named[i] == nil && strings.Contains(a.Text, f.says) {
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
			missing = append(missing, fmt.Sprintf("%s on %s with %q", f.kind, f.on, f.says))
		}
	}
	return fmt.Errorf("%d of %d faults are not named: %s: %w", len(missing), len(faults),
		strings.Join(missing, ", "), err)
}

// falseAlarms returns those that stand and name none of the faults.
func (s *site) falseAlarms(ctx context.Context, before []api.Alarm, faults []siteFault) error {
	var list []api.Alarm
	if err := s.Query(ctx, &list, "alarm", "list", "--all"); err != nil {
		return err
	}
	var wrong []error
	for _, a := range list {
		known := func(b api.Alarm) bool { return a.ID == b.ID }
		meant := func(f siteFault) bool { return a.Kind == f.kind && a.Name == f.on }
		if a.State == api.Active && !slices.ContainsFunc(before, known) && !slices.ContainsFunc(faults, meant) {
			wrong = append(wrong, fmt.Errorf("nobody put in %s on %s: %s", a.Kind, a.Name, a.Text))
		}
	}
	return errors.Join(wrong...)
}

// takeAdvice runs the commands that alarms advise, as far as they only read.
func (s *site) takeAdvice(ctx context.Context, named []*api.Alarm) error {
	reads := []string{"host list", "host health", "host logs", "site config", "site status", "update status", "audit"}
	var wrong []error
	for _, a := range named {
		command, ours := strings.CutPrefix(a.Next, "roost ")
		if !ours || strings.Contains(command, "--edit") ||
			!slices.ContainsFunc(reads, func(verb string) bool { return strings.HasPrefix(command+" ", verb+" ") }) {
			continue
		}
		var out strings.Builder
		cmd := s.Command(ctx, strings.Fields(command)...)
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := s.Run(cmd); err != nil {
			wrong = append(wrong, fmt.Errorf("%s advises %s: %w: %s", a.Kind, a.Next, err, out.String()))
		}
	}
	return errors.Join(wrong...)
}

// repairFaults checks that alarms end with their faults. It does not wait for what a site remembers for an hour.
func (s *site) repairFaults(ctx context.Context, faults []siteFault) error {
	const patience = 15 * time.Minute
	for _, f := range faults {
		if f.repair != nil {
			if err := f.repair(ctx); err != nil {
				return fmt.Errorf("%s: %w", f.kind, err)
			}
		}
	}
	start, limit := time.Now(), time.Duration(0)
	faults = slices.DeleteFunc(slices.Clone(faults), func(f siteFault) bool { return f.looks+f.lasts > patience })
	if len(faults) == 0 {
		return nil
	}
	for _, f := range faults {
		limit = max(limit, f.looks+f.lasts+scenario.Stretch(2*namedWithin))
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
		return fmt.Errorf("%s: it is over, and the alarm is not: %w", strings.Join(left, ", "), err)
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
			kind: "host-locked-long", on: "worker-0", says: "locked by operator/admin",
			put: roost("host", "lock", "worker-0", "--wait"), repair: roost("host", "unlock", "worker-0"),
		},
		{
			kind: "messages-undelivered", on: "receiver/office", says: "connection refused",
			put:    roost("receiver", "add", "office", "webhook", "http://"+lab.Gateway+":8025/", "--heartbeat"),
			repair: roost("receiver", "remove", "office"),
		},
		{
			kind: "host-installation-stuck", on: missing, says: "the installation has not started",
			put:    func(ctx context.Context) error { return s.approveDead(ctx, missing) },
			repair: roost("host", "forget", missing),
		},
		{
			kind: "address-conflict", on: "controller-2/link/eth0", says: "02:00:5e:00:53:01 also uses",
			put: s.takeTwice, looks: 30 * time.Second, lasts: 10 * time.Minute,
		},
	}
}

// strangers knock at each controller.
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
			kind: "access-refused-often", on: on, says: "refused 20 times",
			put:   func(ctx context.Context) error { return s.knock(ctx, m.URL) },
			looks: 10 * time.Second, lasts: 10 * time.Minute,
		})
	}
	return faults, nil
}

// knock asks a controller for its hosts, as somebody whom the site does not know.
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

// takeTwice looks for a controller in the way of a machine that has the same address. Only this controller hears it.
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
