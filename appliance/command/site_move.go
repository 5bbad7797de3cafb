package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/hubclient"
	"roost/appliance/trust"
)

// move carries out roost site join --move-to. It returns the membership that the site has at the end of the wait.
func (j *joining) move(c *cobra.Command) (*api.FleetMembership, error) {
	next, err := j.connectNextHub(c)
	if err != nil {
		return nil, err
	}
	defer next.Close()
	own, site, err := connectWithContext(c)
	if err != nil {
		return nil, err
	}
	defer site.Close()
	have, err := site.Membership(c.Context())
	if err != nil {
		return nil, err
	}
	want, err := j.nextMembership(c, next, own, site, *have)
	if err != nil {
		return nil, err
	}
	from := charter.Content[api.Charter](have.Documents.Charter).Name
	to := next.Fleet.Charter.Name
	group := charter.Content[api.Admission](want.Documents.Admission).Group
	announceRetirement(c, site, peopleAt(next.Fleet, want, group))
	question := fmt.Sprintf("The people of fleet %s will lose access to site %s, and those of fleet %s "+
		"will get it. Move the site?", cli.Printable(from), own.Site, to)
	if err := cli.Confirm(c, j.yes, question); err != nil {
		return nil, err
	}
	pending, err := site.MoveToFleet(c.Context(), want, j.force)
	if err != nil {
		return nil, err
	}
	// The hub comes second, so that a refusal of the site leaves no entry there.
	if err := next.SendAdmission(c.Context(), want.Documents.Admission); err != nil {
		return nil, fmt.Errorf("%w; the site remains in fleet %s unless the other hub has stored its admission; "+
			"repeat the command, or cancel the move with roost site join%s", err, cli.Printable(from), cli.SiteFlag(c))
	}
	m, err := j.awaitMove(c, next, site, pending, want)
	if m == want {
		fmt.Fprintf(c.ErrOrStderr(), "The site has moved. Fleet %s lists it as silent until you run there: roost "+
			"fleet remove %s\nTo reach it, run: roost hub login %s --fleet %s\n", cli.Printable(from),
			cli.Printable(charter.Content[api.Admission](have.Documents.Admission).Name), j.moveTo, j.fleet)
	}
	return m, err
}

// connectNextHub connects to the hub of the fleet to move to. It leaves the user's login as it is.
func (j *joining) connectNextHub(c *cobra.Command) (*hubclient.Client, error) {
	if _, err := trust.ReadKey(j.fleet); cmp.Or(charter.CheckURL(j.moveTo), err) != nil {
		return nil, cli.Usage(c, cmp.Or(charter.CheckURL(j.moveTo), err))
	}
	key, err := loadOrCreateKey()
	if err != nil {
		return nil, err
	}
	route := hubclient.Route(c.Context())
	login := &hubclient.Login{Fleet: j.fleet}
	login.Documents.Charter, err = route.Charter(c.Context(), j.moveTo)
	if err != nil {
		return nil, err
	}
	next, _, err := hubclient.ConnectUnlisted(c.Context(), login, key, route)
	if err != nil {
		return nil, err
	}
	for _, admin := range next.Fleet.Charter.Admins {
		if admin.Key == trust.ShowKey(&key.PublicKey) {
			return next, nil
		}
	}
	next.Close()
	return nil, fmt.Errorf("cannot move site: you are not an admin in the charter of fleet %s; give one of its admins "+
		"the role admin at the site with roost fleet person add, and let them move it", next.Fleet.Charter.Name)
}

// nextMembership returns a site's membership in the next fleet, with a new admission. It keeps what no flag changes.
func (j *joining) nextMembership(
	c *cobra.Command, next *hubclient.Client, own *client.Context, site *client.Client, m api.FleetMembership,
) (_ *api.FleetMembership, err error) {
	have := charter.Content[api.Admission](m.Documents.Admission)
	want := api.Admission{Root: own.Root, Name: cmp.Or(j.name, have.Name), Group: cmp.Or(j.group, have.Group)}
	if err := cmp.Or(charter.CheckName("site", want.Name), charter.CheckName("group", want.Group)); err != nil {
		return nil, cli.Usage(c, fmt.Errorf("%w; see --group and --as", err))
	}
	want.Retired, err = retiredAuthorities(c, site)
	if err != nil {
		return nil, err
	}
	want.Escrow = have.Escrow
	want.Unconfirmed = have.Unconfirmed
	var after api.DocumentVersion
	switch listed, err := findSite(c, next, want.Name, false); {
	case api.NotFound.In(err):
	case err != nil:
		return nil, err
	case listed.ID == have.Site: // from an earlier attempt or membership
		if last, invalid := next.Admission(&listed, want.Name); invalid == nil {
			after = last.Version
		}
	case listed.State != api.SiteRemoved:
		return nil, fmt.Errorf("cannot move site: fleet %s has another site named %s; choose a name with --as",
			next.Fleet.Charter.Name, want.Name)
	}
	j.change(c, &m)
	m.Fleet = next.Fleet.Charter.Fleet
	m.Documents = next.Fleet.Documents
	m.FormerURLs = nil
	if next.Fleet.People.Fleet == "" { // its signer is no longer an admin
		m.Documents.People = nil
	}
	m.Documents.Admission, err = next.SignAdmission(want, after)
	return &m, err
}

// awaitMove returns want once the site has left its fleet and has a link to the next hub. After the timeout, which only
// --wait makes an error, it returns the last membership that the site has shown.
func (j *joining) awaitMove(
	c *cobra.Command, next *hubclient.Client, site *client.Client, last, want *api.FleetMembership,
) (*api.FleetMembership, error) {
	options := j.waitOptions(c, "the move")
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		// The move ends the path through the former hub, so any error is expected.
		now, err := site.Membership(ctx)
		if err != nil || next.Fleet.HadKey(now.Fleet) {
			return follow.Progress{Done: hasArrived(ctx, next, want, err == nil)}, nil
		}
		last = now
		if now.MovingTo == "" {
			return follow.Failed(errors.New("cannot move site: " + cmp.Or(now.MoveProblem, "the move was canceled") +
				"; it remains in its fleet; correct the cause, and repeat the command")), nil
		}
		return follow.Progress{}, nil
	})
	if follow.TimedOut(err) {
		return last, j.timedOut(c, fmt.Errorf("the site has not moved yet: %s; it keeps trying for 10 minutes in all, "+
			"and roost site membership shows the result", cmp.Or(last.MoveProblem, "it is still connecting")))
	}
	if err != nil {
		return nil, err
	}
	want.Connected = true
	return want, nil
}

// hasArrived reports whether a site has its link to the next hub. moved is whether the site itself has reported the
// move. Otherwise it must answer a call if it allows any, because the hub also lists it as connected during the trial.
func hasArrived(ctx context.Context, next *hubclient.Client, m *api.FleetMembership, moved bool) bool {
	path := hubclient.SitePath(charter.Content[api.Admission](m.Documents.Admission).Name)
	if s, err := hubclient.Get[api.FleetSite](ctx, next, path); err != nil || s.State != api.SiteConnected {
		return false
	}
	if moved || !m.Allows(api.AllowReach) {
		return true
	}
	conn, err := next.Call(ctx, path+"/calls?target=api")
	if err == nil {
		conn.Close()
	}
	return err == nil
}
