package command

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/display"
	"roost/appliance/command/follow"
	"roost/appliance/command/ledger"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images"
)

// callMachine connects through the hub to the machine with a fingerprint or, without one, to the only machine that
// claims to have the medium of a site. The caller must verify that claim.
func callMachine(ctx context.Context, hub *hubclient.Client, site, fingerprint string) (*setup.Client, error) {
	all, err := hubclient.List[api.WaitingMachine](ctx, hub, "/v1/machines", nil)
	if err != nil {
		return nil, err
	}
	found := slices.DeleteFunc(slices.Clone(all), func(m api.WaitingMachine) bool {
		if fingerprint != "" {
			return setup.Fingerprint(m.Key) != fingerprint
		}
		return m.Site != site || m.Spent
	})
	switch {
	case len(found) == 0 && fingerprint != "":
		return nil, errors.New("cannot find the machine: none with this fingerprint waits at the hub; compare the " +
			"spelling with roost fleet machines, or add --wait")
	case len(found) == 0 && slices.ContainsFunc(all, func(m api.WaitingMachine) bool { return m.Site == site }):
		return nil, fmt.Errorf("cannot trust the machine of site %s: its medium was used by another machine, or there "+
			"is a newer one; have its fingerprint read to you, and add --machine", site)
	case len(found) == 0:
		return nil, fmt.Errorf("cannot find a machine: none has booted the medium of site %s; add --wait", site)
	case len(found) > 1:
		return nil, fmt.Errorf("cannot choose a machine: %d have booted the medium of site %s; select one with "+
			"--machine", len(found), site)
	}
	machine, err := setup.Dial(ctx, func(ctx context.Context) (net.Conn, error) {
		return hub.Call(ctx, "/v1/machines/"+url.PathEscape(found[0].Key)+"/calls")
	}, hub.Key)
	if err == nil && machine.Key != found[0].Key {
		return nil, errors.New("cannot trust the hub: it has connected another machine than the one that it lists")
	}
	return machine, err
}

// remoteInstall is the installation of one planned site.
type remoteInstall struct {
	installation
	flags *machineFlags
	site  *ledger.Site
	file  *trust.SiteFile // for the machine

	openRoot   func() (*trust.Authority, *ecdsa.PrivateKey, error)
	unattended bool // nobody looks at the machine's description
}

func (m *machineFlags) installPlanned(c *cobra.Command, hub *hubclient.Client, args []string) error {
	s, err := ledger.Find(c.Context(), hub, args[0])
	if err != nil {
		return err
	}
	r := &remoteInstall{flags: m, site: s}
	r.openRoot = func() (*trust.Authority, *ecdsa.PrivateKey, error) { return s.OpenRoot(c, m.rootKey, m.recoveryKey) }
	r.log = &progressLog{w: c.ErrOrStderr()}
	r.approve = func(machine *setup.Machine, a *api.Assignment) error {
		fmt.Fprint(c.ErrOrStderr(), describeMachine(machine, r.machine.Key), "\n", describeAssignment(machine, a))
		return cli.Confirm(c, m.yes, "Install it?")
	}
	m.runs = func(ctx context.Context) bool { return s.Plan.Authority != "" && inService(ctx, s.Connect, "") == nil }
	result, err := r.install(c.Context(), func(try func(context.Context) error) error { return m.await(c, try) })
	if err == nil {
		fmt.Fprintln(c.OutOrStdout(), result)
	}
	return err
}

// install installs the site, or completes an installation that has continued without the command.
func (r *remoteInstall) install(ctx context.Context, await func(func(context.Context) error) error) (string, error) {
	s, flags := r.site, r.flags
	if s.Plan == nil {
		return "", fmt.Errorf("cannot install site %s: it is installed; see roost site replace", s.Name)
	}
	if s.Plan.Authority != "" && s.Listed.Report != nil && (!flags.again || s.Listed.State == api.SiteConnected) {
		return r.finish(ctx)
	}
	var err error
	if r.root, _, err = r.openRoot(); err != nil {
		return "", err
	}
	if s.Entry.RootKey == "" && flags.fingerprint == "" {
		return "", fmt.Errorf("cannot install site %s: only the computer that has added it can tell whether its medium "+
			"was used before; add --machine", s.Name)
	}
	err = await(func(ctx context.Context) (err error) {
		r.machine, err = callMachine(ctx, s.Hub, s.Name, flags.fingerprint)
		return err
	})
	if errors.Is(err, errRuns) {
		return r.finish(ctx)
	} else if err != nil {
		return "", err
	}
	defer r.machine.Close()
	if _, err := s.Reload(ctx); err != nil { // the wait may have taken days
		return "", err
	}
	if status, _ := r.machine.Status(ctx); status.State == setup.Occupied && r.unattended && s.Plan.Serial == "" {
		return "", fmt.Errorf("cannot install site %s unattended: the machine has an installation of Roost, and may be "+
			"a host of another site", s.Name)
	}
	r.resumes = s.Plan.Machine == r.machine.Key
	r.assign, r.record, r.connect = r.assignPlanned, r.recordGrant, s.Connect
	if err := r.run(ctx); err != nil {
		return "", err
	}
	return r.finish(ctx)
}

func (r *remoteInstall) assignPlanned(m *setup.Machine) (a *api.Assignment, version images.Version, err error) {
	s, lease := r.site, ""
	if err := setup.CheckProof(s.Plan, r.machine.Key, m.Proof); err != nil && r.flags.fingerprint == "" {
		return nil, "", fmt.Errorf("cannot install site %s: %w; have its fingerprint read to you, and add --machine",
			s.Name, err)
	}
	if len(m.Uplinks) > 0 && len(m.Uplinks[0].Addresses) > 0 {
		lease = m.Uplinks[0].Addresses[0]
	}
	if s.Plan.Address == "" && !strings.Contains(lease, ".") { // a provider may change an IPv6 prefix each day
		return nil, "", fmt.Errorf("cannot install site %s: the machine has no IPv4 lease; give the site an address "+
			"with roost site add", s.Name)
	}
	if r.file, err = setup.SiteFileOf(s.Admission, s.Hub.Fleet.Charter.Admins, lease); err == nil {
		r.file, a, err = r.flags.assign(m, r.file)
	}
	if err != nil {
		return nil, "", err
	}
	a.Operators, version = nil, m.Release.Version // an operator of the site would outlast a removal from the fleet
	for _, target := range s.Listed.Target {
		if target.Name == m.Release.Name && target.Version.Compare(version) > 0 {
			a.Release, version = target.Digest, target.Version
		}
	}
	return a, version, nil
}

// recordGrant spends the one-time key for the machine, before the machine has a grant.
func (r *remoteInstall) recordGrant(ctx context.Context, m *setup.Machine, a *api.Assignment) ([]byte, error) {
	s := r.site
	if changed, err := s.Reload(ctx); changed || err != nil {
		return nil, cmp.Or(err, fmt.Errorf("cannot install site %s: it was changed meanwhile; try again", s.Name))
	}
	authority, err := m.Authority()
	if err != nil {
		return nil, err
	}
	r.file.First.Wipe = false // a restore needs its own approval
	text, err := r.file.Encode()
	if err != nil {
		return nil, err
	}
	if earlier := s.Plan.Authority; earlier != "" && earlier != authority {
		s.Retired = append(s.Retired, earlier)
	}
	s.Unconfirmed = r.flags.fingerprint == "" && (s.Unconfirmed || s.Plan.Machine != r.machine.Key)
	s.Plan.Machine, s.Plan.Authority, s.Escrow.SiteFile = r.machine.Key, authority, string(text)
	if err := s.Save(ctx); err != nil {
		return nil, err
	}
	a.Retired, a.Fleet = s.Retired, s.Membership()
	return nil, nil
}

// finish gives the running site its first order, and ends its plan.
func (r *remoteInstall) finish(ctx context.Context) (string, error) {
	if _, err := r.site.Reload(ctx); err != nil {
		return "", err
	}
	s, plan := r.site, *r.site.Plan
	site, err := s.Connect(ctx)
	if err != nil {
		return "", fmt.Errorf("cannot complete the installation of site %s: %w; if its machine is dead, install "+
			"another with --machine and --again", s.Name, err)
	}
	defer site.Close()
	if _, err := site.Site(ctx); err != nil { // only the hub has claimed so far that it runs
		return "", err
	}
	var refusal error
	if len(plan.Config) > 0 {
		d := s.Documents()
		d.Order, err = charter.Sign(&api.SiteOrder{
			DocumentHeader: s.Hub.Fleet.Header(s.Version, time.Now()), Site: s.Site, Name: s.Name, Group: s.Group,
			Config: plan.Config,
		}, s.Hub.Key)
		if err != nil {
			return "", err
		}
		_, refusal = site.ApplyOrder(ctx, &d)
	}
	s.Plan = nil
	if err := s.Save(ctx); err != nil {
		return "", err
	}
	if refusal != nil {
		return "", fmt.Errorf("site %s is running, but not with all its settings; run roost fleet apply: %w", s.Name,
			refusal)
	}
	result := "Site " + s.Name + " is running."
	if s.Unconfirmed {
		result += " When someone there has confirmed it, run roost fleet confirm " + s.Name + "."
	}
	return result, nil
}

const (
	maxInstalls   = 20 // at once; each needs a stream of the link to the hub
	installRetry  = 15 * time.Minute
	installSearch = 5 * time.Second
)

// installAll installs the calling sites that this computer has added. With --wait, it runs until none is planned.
func (m *machineFlags) installAll(c *cobra.Command, hub *hubclient.Client, _ []string) error {
	pending, err := plannedHere(c, hub)
	if err != nil {
		return err
	}
	fmt.Fprintf(c.ErrOrStderr(), "Planned: %s.\nEach machine that calls with its site's medium is installed on the "+
		"planned disk, or its smallest one. A disk with data is erased only if its site was added with wipe.\n",
		display.SomeNames(slices.Sorted(maps.Keys(pending))))
	if err := cli.Confirm(c, m.yes, "Install them?"); err != nil {
		return err
	}
	out := &syncWriter{w: c.OutOrStdout()}
	b := &installBatch{pending: pending, running: map[string]bool{}, failed: map[string]bool{}}
	install := func(ctx context.Context, name string) error {
		err := m.installCalling(ctx, hub, name, out)
		if err != nil {
			fmt.Fprintf(out, "%s: %s\n", name, cli.Printable(firstLine(err.Error())))
		}
		return err
	}
	options := follow.Options{MinPause: time.Second, MaxPause: installSearch, FailFirst: true, Timeout: m.wait.Timeout}
	err = follow.Until(c.Context(), out, options, func(ctx context.Context) (follow.Progress, error) {
		calling, err := hubclient.List[api.FleetSite](ctx, hub, "/v1/sites", url.Values{"select": {"state!=planned"}})
		if err != nil {
			return follow.Progress{}, err
		}
		running, remaining := b.start(ctx, calling, install)
		return follow.Progress{Done: running == 0 && (!m.wait.On || remaining == 0)}, nil
	})
	b.installs.Wait()
	if err != nil && !follow.TimedOut(err) {
		return err
	}
	if len(b.failed) > 0 {
		return fmt.Errorf("cannot install %s; roost site install hub:NAME shows a machine's disks and NICs",
			display.SomeNames(slices.Sorted(maps.Keys(b.failed))))
	}
	if rest := display.SomeNames(slices.Sorted(maps.Keys(pending))); len(pending) > 0 && m.wait.On {
		return fmt.Errorf("stopped waiting for the machines of %s", rest)
	} else if len(pending) > 0 {
		fmt.Fprintf(out, "No machine has called yet for %s; --wait waits for them.\n", rest)
	}
	return nil
}

// installBatch runs the installations of roost site install --all.
type installBatch struct {
	installs sync.WaitGroup

	mu      sync.Mutex
	pending map[string]time.Time // sites that are not installed, with the times of their next attempts
	running map[string]bool
	failed  map[string]bool // sites whose last attempt has failed
}

// start begins to install the calling sites that are due. It returns the numbers of running and of pending sites.
func (b *installBatch) start(
	ctx context.Context, calling []api.FleetSite, install func(ctx context.Context, name string) error,
) (running, pending int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, s := range calling {
		due, planned := b.pending[s.Name]
		if planned && !b.running[s.Name] && time.Now().After(due) && len(b.running) < maxInstalls {
			b.running[s.Name] = true
			b.installs.Go(func() { b.end(s.Name, install(ctx, s.Name)) })
		}
	}
	return len(b.running), len(b.pending)
}

func (b *installBatch) end(name string, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.running, name)
	if err != nil {
		b.pending[name] = time.Now().Add(installRetry)
		b.failed[name] = true
		return
	}
	delete(b.pending, name)
	delete(b.failed, name)
}

// plannedHere returns the planned sites whose root keys this computer has, each with the time of its next attempt.
func plannedHere(c *cobra.Command, hub *hubclient.Client) (map[string]time.Time, error) {
	sites, err := hubclient.ListWithDocuments(c.Context(), hub, "")
	if err != nil {
		return nil, err
	}
	pending := map[string]time.Time{}
	for _, listed := range sites {
		if charter.Content[api.Admission](listed.Documents.Admission).Plan == nil {
			continue
		}
		s, err := ledger.Open(hub, listed, listed.Name)
		if err != nil {
			return nil, err
		}
		if s.Plan != nil && s.Entry.RootKey != "" {
			pending[s.Name] = time.Time{}
		}
	}
	if len(pending) == 0 {
		return nil, errors.New("cannot install sites: none that this computer has added is planned; see roost site add")
	}
	return pending, nil
}

func (m *machineFlags) installCalling(ctx context.Context, hub *hubclient.Client, name string, out io.Writer) error {
	s, err := ledger.Find(ctx, hub, name)
	if err != nil || s.Plan == nil { // another command has installed it
		return err
	}
	r := &remoteInstall{flags: m, site: s, unattended: true}
	r.openRoot = func() (*trust.Authority, *ecdsa.PrivateKey, error) {
		return s.OpenRoot(nil, "", "") // the ledger has the key, so nobody is asked for a passphrase
	}
	r.log = &progressLog{w: out, prefix: name + ": "}
	r.approve = func(machine *setup.Machine, a *api.Assignment) error {
		r.log.print(fmt.Sprintf("machine %q, serial number %s", setup.Fingerprint(r.machine.Key),
			cmp.Or(machine.Enrollment.Inventory.System.Serial, "unknown")))
		for line := range strings.Lines(describeAssignment(machine, a)) {
			r.log.print(strings.TrimSpace(line))
		}
		return nil
	}
	result, err := r.install(ctx, func(try func(context.Context) error) error { return try(ctx) })
	r.log.print(result)
	return err
}

func firstLine(text string) string {
	line, _, _ := strings.Cut(text, "\n")
	return line
}

// syncWriter serializes the writes of several goroutines.
type syncWriter struct {
	mu sync.Mutex
	w  io.Writer
}

func (s *syncWriter) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.w.Write(p)
}
