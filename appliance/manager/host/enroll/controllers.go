package enroll

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// AuthorityRequest returns the request that the root key must sign before the machine that ref names can become a
// controller.
func (m *Manager) AuthorityRequest(ctx context.Context, ref string) (out *api.AuthorityRequest, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		e := enrollments().Get(tx, h.ID)
		if h.Phase != api.Discovered && !h.InstallationFailed() || e == nil {
			return api.Conflict.Errorf("cannot make host %s a controller: it is not waiting for approval", h.Name)
		}
		out = &api.AuthorityRequest{Schema: 1, Host: h.ID, Node: e.Request, Request: e.Authority, Proof: e.Proof}
		return nil
	})
	return out, err
}

// checkController decides whether h can join the site's controllers.
func (m *Manager) checkController(tx *store.Tx, h *api.Host, a *api.Approval, e *api.Enrollment) error {
	if a.Authority == "" {
		return &api.Problem{
			Kind: api.Invalid,
			Detail: fmt.Sprintf("cannot approve host %s as %s: the site's root key must sign the authority of a controller",
				h.Name, a.Personality),
			Hint: "add --root-key FILE to roost host approve; the file is the root.key that roost site init created",
		}
	}
	key, err := certificate.RequestedKey(e.Authority)
	if err == nil {
		err = m.config.Authority.CheckIntermediate(a.Authority, key, h.ID)
	}
	if err != nil {
		return api.Invalid.Errorf(
			"cannot approve host %s as %s: certificate of its authority: %v", h.Name, a.Personality, err,
		)
	}
	if slices.Contains(trust.Retired(tx), trust.Fingerprint(key)) {
		return &api.Problem{
			Kind: api.Conflict,
			Detail: fmt.Sprintf("cannot approve host %s as %s: its key was revoked when you forgot this controller",
				h.Name, a.Personality),
			Hint: "boot the machine from the network again, which creates a new key",
		}
	}
	return nil
}

// grantFirstController completes the grant for the first controller of a site.
func (m *Manager) grantFirstController(tx *store.Tx, out *api.Assignment, e *api.Enrollment, site *api.Site) error {
	key, err := certificate.RequestedKey(e.Authority)
	if err != nil {
		return api.Invalid.Errorf("cannot approve host %s as controller: request for an authority: %v", out.Name, err)
	}
	if m.config.Restore {
		out.Schema = 2
		out.Restore = true
	}
	out.Retired = trust.ReplaceAuthorities(tx, out.Host, trust.Fingerprint(key))
	for fingerprint, operator := range site.Operators {
		out.Operators = append(out.Operators, string(fingerprint)+" "+operator)
	}
	slices.Sort(out.Operators)
	return nil
}

// configureVoter copies the active controller's network boot settings to an additional controller. If the site serves
// DHCP, controllers and witnesses also keep their leases as static addresses, because DHCP needs their votes for
// quorum.
func configureVoter(config, active *spec.Config, h *api.Host) {
	if active == nil || active.Flat().Provisioning == "" || h.BootMAC == "" {
		return
	}
	active = active.Flat()
	if !h.Personality.IsWitness(config) {
		config.Provisioning = strings.ToLower(h.BootMAC)
		config.PXE = active.PXE
		config.Range = active.Range
	}
	if kept, leased := active.ReserveLease(h.BootMAC, sourceOf(h)); leased && config.Network == nil {
		config.Interfaces = []spec.Interface{kept}
	}
}

// grantJoiningController completes the grant for an additional controller, whose authority has been checked.
func (m *Manager) grantJoiningController(
	tx *store.Tx, out *api.Assignment, e *api.Enrollment, site *api.Site, h *api.Host,
) error {
	key, err := certificate.RequestedKey(e.Authority)
	if err != nil {
		return err
	}
	if len(site.Controllers) == 1 { // the URL now needs an owner
		trust.AddController(tx, m.config.Authority.Host(), site.Controllers[0])
	}
	trust.RegisterAuthority(tx, h.ID, trust.Fingerprint(key), nil)
	out.Schema = 3
	out.JoinAuthority = h.Approval.Authority
	out.Later = h.Later
	return nil
}

// Bootstrap records the first controller, which the seed approved, unless it is already recorded.
func Bootstrap(tx *store.Tx, controller *api.Host, config *spec.Config) {
	if store.Hosts().Get(tx, controller.ID) != nil {
		return
	}
	record := *controller
	record.FirstSeen = tx.Now()
	record.LastSeen = tx.Now()
	store.Hosts().Put(tx, &record)
	if config != nil {
		store.FirstConfig(tx, controller.ID, config)
	}
	tx.Audit(store.Actor{Name: "manager/site"}, "found controller", "host/"+controller.ID, "name "+controller.Name)
}

// ReplaceControllers records a controller in place of those in a restored site, and reports whether it did. It inherits
// the configuration of the one with its name, or else of the first controller, but keeps its own network and resources
// if it is a different machine. A controller that joined others replaces none. depart is called before a controller
// with another name is removed.
func ReplaceControllers(tx *store.Tx, controller *api.Host, config *spec.Config, depart func(*api.Host)) bool {
	if controller.Later || store.Hosts().Get(tx, controller.ID) != nil {
		Bootstrap(tx, controller, config)
		return false
	}
	formers := slices.DeleteFunc(store.Hosts().List(tx), func(h *api.Host) bool {
		return !h.Personality.RunsControlPlane() && h.Name != controller.Name
	})
	if model := modelFor(controller.Name, formers); model != nil {
		if had := store.Configs().Get(tx, model.ID); had != nil {
			config = inherit(had, config)
		}
	}
	Bootstrap(tx, controller, config) // first, so that its addresses do not depart
	for _, former := range formers {
		if former.Name != controller.Name {
			depart(former)
		}
	}
	for _, former := range formers {
		remove(tx, former.ID)
		tx.Audit(store.Actor{Name: "manager/site"}, "forget host", "host/"+former.ID, "replaced by host/"+controller.ID)
	}
	return true
}

// modelFor returns the controller whose configuration a new one inherits, or nil.
func modelFor(name string, hosts []*api.Host) *api.Host {
	for _, h := range hosts {
		if h.Name == name && h.Personality.RunsControlPlane() {
			return h
		}
	}
	return api.OldestController(hosts)
}

func inherit(had, own *spec.Config) *spec.Config {
	out := *had
	out.Revision = 0
	if own == nil {
		return &out
	}
	links := had.Links()
	otherNICs := slices.ContainsFunc(own.Links(), func(l *spec.Link) bool {
		return links.Named(l.Name) == nil || links.Named(l.Name).Match != l.Match
	})
	if own.Provisioning != had.Provisioning || otherNICs { // a different machine
		out.Hostname = own.Hostname
		out.Interfaces = own.Interfaces
		out.Provisioning = own.Provisioning
		out.PXE = own.PXE
		out.Range = own.Range
		out.Resources = own.Resources
		out.Network = own.Network
		out.NetworkDefaults = own.NetworkDefaults
		out.SubnetAddresses = own.SubnetAddresses
		inheritSubnets(&out, had)
	}
	return &out
}

// inheritSubnets replaces the subnets of a site file by those of the backup, which may have changed since, as far as
// the machine's links carry them.
func inheritSubnets(c, had *spec.Config) {
	if c.SubnetAddresses == nil {
		return
	}
	next := *c
	next.Network = new(*c.Network)
	next.SubnetAddresses = map[string]string{}
	next.Network.Subnets = map[string]spec.Subnet{}
	for name, s := range had.Network.AllSubnets() {
		if own, has := c.Network.Subnets[name]; has {
			s.Link = own.Link
			s.VLAN = own.VLAN
		}
		if c.Network.HasLink(s.Link) {
			next.Network.Subnets[name] = s
			next.SubnetAddresses[name] = cmp.Or(c.SubnetAddresses[name], had.SubnetAddresses[name])
		}
	}
	if len(next.SubnetAddresses) > 0 && next.Validate() == nil {
		*c = next
	}
}
