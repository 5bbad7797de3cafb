package vm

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
	"time"

	"github.com/mdlayher/arp"

	"roost/appliance/api"
	"roost/test/lab"
)

// siteFault is something that goes wrong on a site, and the alarm that has to name it.
type siteFault struct {
	kind, on string                      // of the alarm, and what it is about, as people see both
	says     string                      // what its text has to say
	put      func(context.Context) error // nil: it is there already, or comes with the one before
	mend     func(context.Context) error // nil: it ends with another one, or by itself
	looks    time.Duration               // between two looks that can find it
	lasts    time.Duration               // for which the site remembers it after its end
}

const namedWithin = 10 * time.Second // of the look, as the end of a fault

func (f *siteFault) isIn(list []api.Alarm) *api.Alarm {
	i := slices.IndexFunc(list, func(a api.Alarm) bool {
		return a.Kind == f.kind && a.Name == f.on && isPresent(a)
	})
	if i < 0 {
		return nil
	}
	return &list[i]
}

func (j *Journey) nameAll(ctx context.Context) error {
	strangers, err := j.strangers(ctx)
	if err != nil {
		return err
	}
	return j.nameFaults(ctx, slices.Concat(j.hostFaults(), strangers, j.siteFaults()))
}

// nameFaults puts faults into the site, all at once, and demands that it names each, pending or standing, and nothing
// else. Then it mends them, and demands that the alarms end.
func (j *Journey) nameFaults(ctx context.Context, faults []siteFault) error {
	var before []api.Alarm
	if err := j.query(ctx, &before, "alarm", "list", "--all"); err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	named, watched := make([]*api.Alarm, len(faults)), make(chan error, 1)
	// From the start, since a later fault may change the text of an earlier one's alarm, and with it its time.
	go func() { watched <- j.awaitNames(watching, faults, named) }()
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
	defer time.AfterFunc(alarmLimit, stop).Stop()
	if err := <-watched; err != nil {
		return err
	}
	var wrong []error
	for i, a := range named {
		took, limit := max(0, a.Changed.Sub(begun[i])), faults[i].looks+namedWithin+j.slack
		fmt.Fprintf(j.Out, "      after %s: %s %s: %s\n", took.Round(100*time.Millisecond), a.Kind, a.State, a.Text)
		if took > limit {
			wrong = append(wrong, fmt.Errorf("%s was named after %s, wanted %s", a.Kind, took, limit))
		}
	}
	wrong = append(wrong, j.falseAlarms(ctx, before, faults), j.takeAdvice(ctx, named), j.mendFaults(ctx, faults))
	return errors.Join(wrong...)
}

// awaitNames fills in the alarm of each fault as it was when it first named it.
func (j *Journey) awaitNames(ctx context.Context, faults []siteFault, named []*api.Alarm) error {
	err := j.awaitAlarmsFor(ctx, time.Hour, func(list []api.Alarm) bool {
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
func (j *Journey) falseAlarms(ctx context.Context, before []api.Alarm, faults []siteFault) error {
	var list []api.Alarm
	if err := j.query(ctx, &list, "alarm", "list", "--all"); err != nil {
		return err
	}
	var wrong []error
	for _, a := range list {
		known := func(b api.Alarm) bool { return a.ID == b.ID }
		meant := func(f siteFault) bool { return a.Kind == f.kind && a.Name == f.on }
		if a.State == api.Standing && !slices.ContainsFunc(before, known) && !slices.ContainsFunc(faults, meant) {
			wrong = append(wrong, fmt.Errorf("nobody put in %s on %s: %s", a.Kind, a.Name, a.Text))
		}
	}
	return errors.Join(wrong...)
}

// takeAdvice runs the commands that alarms advise, as far as they only read.
func (j *Journey) takeAdvice(ctx context.Context, named []*api.Alarm) error {
	reads := []string{"host list", "host health", "host logs", "site config", "site status", "update status", "audit"}
	var wrong []error
	for _, a := range named {
		command, ours := strings.CutPrefix(a.Next, "roost ")
		if !ours || strings.Contains(command, "--edit") ||
			!slices.ContainsFunc(reads, func(verb string) bool { return strings.HasPrefix(command+" ", verb+" ") }) {
			continue
		}
		var out strings.Builder
		cmd := j.command(ctx, strings.Fields(command)...)
		cmd.Stdout, cmd.Stderr = &out, &out
		if err := j.run(cmd); err != nil {
			wrong = append(wrong, fmt.Errorf("%s advises %s: %w: %s", a.Kind, a.Next, err, out.String()))
		}
	}
	return errors.Join(wrong...)
}

// mendFaults demands that alarms end with their faults. A short journey waits only for those that do so at once, and
// none for what a site remembers for an hour.
func (j *Journey) mendFaults(ctx context.Context, faults []siteFault) error {
	patience := 15 * time.Minute
	if j.Short {
		patience = j.patience(10 * time.Second)
	}
	for _, f := range faults {
		if f.mend != nil {
			if err := f.mend(ctx); err != nil {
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
		limit = max(limit, f.looks+f.lasts+2*namedWithin+j.slack)
	}
	var left []string
	err := j.awaitAlarmsFor(ctx, limit, func(list []api.Alarm) bool {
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
	j.note(fmt.Sprintf("  from the repair of %d faults to the end of their alarms", len(faults)), since(start))
	return nil
}

// siteFaults are those of the site itself.
func (j *Journey) siteFaults() []siteFault {
	roost := func(args ...string) func(context.Context) error {
		return func(ctx context.Context) error { return j.roost(ctx, args...) }
	}
	const missing = "worker-1"
	return []siteFault{
		{
			kind: "host-locked-long", on: "worker-0", says: "locked by operator/admin",
			put: roost("host", "lock", "worker-0", "--wait"), mend: roost("host", "unlock", "worker-0"),
		},
		{
			kind: "messages-undelivered", on: "receiver/office", says: "connection refused",
			put:  roost("receiver", "add", "office", "webhook", "http://"+lab.Gateway+":8025/", "--heartbeat"),
			mend: roost("receiver", "remove", "office"),
		},
		{
			kind: "host-installation-stuck", on: missing, says: "has not begun its installation",
			put:  func(ctx context.Context) error { return j.approveDead(ctx, missing) },
			mend: roost("host", "forget", missing),
		},
		{
			kind: "address-conflict", on: "controller-2/link/eth0", says: "02:00:5e:00:53:01 also uses",
			put: j.takeTwice, looks: 30 * time.Second, lasts: 10 * time.Minute,
		},
	}
}

// strangers knock at each controller.
func (j *Journey) strangers(ctx context.Context) (faults []siteFault, err error) {
	status, err := j.siteStatus(ctx)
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
			put:   func(ctx context.Context) error { return j.knock(ctx, m.URL) },
			looks: 10 * time.Second, lasts: 10 * time.Minute,
		})
	}
	return faults, nil
}

// knock asks a controller for its hosts, as somebody whom the site does not know.
func (j *Journey) knock(ctx context.Context, url string) error {
	stranger := http.Client{Transport: &http.Transport{
		TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext:     j.dial,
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
func (j *Journey) approveDead(ctx context.Context, name string) error {
	m := j.fleet[3]
	if err := m.PowerOn(ctx); err != nil {
		return err
	}
	h, err := j.awaitHost(ctx, 5*time.Minute, m.MAC(), discovered)
	if err != nil {
		return err
	}
	if err := m.PowerOff(); err != nil {
		return err
	}
	return j.roost(ctx, "host", "approve", h.Name, "--personality", "worker", "--as", name)
}

// takeTwice looks for a controller in the way of a machine that has the same address. Only this controller hears it.
func (j *Journey) takeTwice(ctx context.Context) error {
	const name = "controller-2"
	h, err := j.awaitHost(ctx, time.Minute, name, serving)
	if err != nil {
		return err
	}
	address, err := netip.ParseAddr(h.Addresses[0])
	if err != nil {
		return err
	}
	to, err := net.ParseMAC(j.machineOf(name).MAC())
	if err != nil {
		return err
	}
	packet, err := arp.NewPacket(arp.OperationRequest, net.HardwareAddr{2, 0, 0x5e, 0, 0x53, 1}, address, to, address)
	if err != nil {
		return err
	}
	return j.lab.Do(func() error {
		link, err := net.InterfaceByName(j.lab.Interface())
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
