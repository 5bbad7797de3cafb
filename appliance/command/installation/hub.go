package installation

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/ledger"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/setup"
	"roost/appliance/trust"
	"roost/images"
)

// CallMachine connects through the hub to the machine with a fingerprint or, without one, to the only machine that
// claims to have the medium of a site. The caller must verify that claim.
func CallMachine(ctx context.Context, hub *hubclient.Client, site, fingerprint string) (*setup.Client, error) {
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
	Installation
	flags *Options
	site  *ledger.Site
	file  *trust.SiteFile // site file for the machine

	openRoot   func() (*trust.Authority, *ecdsa.PrivateKey, error)
	unattended bool // nobody looks at the machine's description
}

// InstallPlanned installs a planned site of the fleet through the hub.
func (o *Options) InstallPlanned(c *cobra.Command, hub *hubclient.Client, name string) error {
	s, err := ledger.Find(c.Context(), hub, name)
	if err != nil {
		return err
	}
	r := &remoteInstall{flags: o, site: s}
	r.openRoot = func() (*trust.Authority, *ecdsa.PrivateKey, error) { return s.OpenRoot(c, o.RootKey, o.RecoveryKey) }
	r.Log = &Log{Writer: c.ErrOrStderr()}
	r.Approve = func(machine *setup.Machine, a *api.Assignment) error {
		fmt.Fprint(c.ErrOrStderr(), DescribeMachine(machine, r.Machine.Key), "\n", DescribeAssignment(machine, a))
		return cli.Confirm(c, o.Yes, "Install it?")
	}
	o.runs = func(ctx context.Context) bool { return s.Plan.Authority != "" && InService(ctx, s.Connect, "") == nil }
	result, err := r.install(c.Context(), func(try func(context.Context) error) error { return o.Await(c, try) })
	if err == nil {
		fmt.Fprintln(c.OutOrStdout(), result)
	}
	return err
}

// install installs the site, or completes an installation that has continued without the command.
func (r *remoteInstall) install(ctx context.Context, await func(func(context.Context) error) error) (string, error) {
	s := r.site
	flags := r.flags
	if s.Plan == nil {
		return "", fmt.Errorf("cannot install site %s: it is installed; see roost site replace", s.Name)
	}
	if s.Plan.Authority != "" && s.Listed.Report != nil && (!flags.Again || s.Listed.State == api.SiteConnected) {
		return r.finish(ctx)
	}
	var err error
	r.Root, _, err = r.openRoot()
	if err != nil {
		return "", err
	}
	if s.Entry.RootKey == "" && flags.Fingerprint == "" {
		return "", fmt.Errorf("cannot install site %s: only the computer that has added it can tell whether its medium "+
			"was used before; add --machine", s.Name)
	}
	err = await(func(ctx context.Context) (err error) {
		r.Machine, err = CallMachine(ctx, s.Hub, s.Name, flags.Fingerprint)
		return err
	})
	if errors.Is(err, errRuns) {
		return r.finish(ctx)
	} else if err != nil {
		return "", err
	}
	defer r.Machine.Close()
	if _, err := s.Reload(ctx); err != nil { // the wait may have taken days
		return "", err
	}
	if status, _ := r.Machine.Status(ctx); status.State == setup.Occupied && r.unattended && s.Plan.Serial == "" {
		return "", fmt.Errorf("cannot install site %s unattended: the machine has an installation of Roost, and may be "+
			"a host of another site", s.Name)
	}
	r.Resumes = s.Plan.Machine == r.Machine.Key
	r.Assign = r.assignPlanned
	r.Record = r.recordGrant
	r.Connect = s.Connect
	if err := r.Run(ctx); err != nil {
		return "", err
	}
	return r.finish(ctx)
}

func (r *remoteInstall) assignPlanned(m *setup.Machine) (a *api.Assignment, version images.Version, err error) {
	s := r.site
	lease := ""
	if err := setup.CheckProof(s.Plan, r.Machine.Key, m.Proof); err != nil && r.flags.Fingerprint == "" {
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
	r.file, err = setup.SiteFileOf(s.Admission, s.Hub.Fleet.Charter.Admins, lease)
	if err == nil {
		r.file, a, err = r.flags.assign(m, r.file)
	}
	if err != nil {
		return nil, "", err
	}
	// An operator of the site would outlast a removal from the fleet.
	a.Operators = nil
	version = m.Release.Version
	for _, target := range s.Listed.Target {
		if target.Name == m.Release.Name && target.Version.Compare(version) > 0 {
			a.Release = target.Digest
			version = target.Version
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
	s.Unconfirmed = r.flags.Fingerprint == "" && (s.Unconfirmed || s.Plan.Machine != r.Machine.Key)
	s.Plan.Machine = r.Machine.Key
	s.Plan.Authority = authority
	s.Escrow.SiteFile = string(text)
	if err := s.Save(ctx); err != nil {
		return nil, err
	}
	a.Retired = s.Retired
	a.Fleet = s.Membership()
	return nil, nil
}

// finish gives the running site its first order, and ends its plan.
func (r *remoteInstall) finish(ctx context.Context) (string, error) {
	if _, err := r.site.Reload(ctx); err != nil {
		return "", err
	}
	s := r.site
	plan := *r.site.Plan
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
