package config

import (
	"cmp"
	"context"
	"maps"
	"reflect"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Show returns the desired configuration of a host, without passwords.
func (m *Manager) Show(ctx context.Context, host string) (c *spec.Config, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		_, c, err = find(tx, host)
		return err
	})
	if err != nil {
		return nil, err
	}
	return shownHost(c), nil
}

// Change replaces the configuration of a host. A configuration based on an outdated revision is refused, unless it has
// no revision or changes nothing. Values that differ from the site configuration become overrides. An unchanged
// configuration that the host has rolled back gets a new revision, and so another trial.
func (m *Manager) Change(
	ctx context.Context, by store.Actor, host string, want *spec.Config, checks ...Precondition,
) (*spec.Config, error) {
	return m.change(ctx, by, host, "", keepingQuorum(keepingHostAudit(by, want, checks)), checks...)
}

// ForceChange is [Manager.Change] without the quorum check.
func (m *Manager) ForceChange(
	ctx context.Context, by store.Actor, host string, want *spec.Config, checks ...Precondition,
) (*spec.Config, error) {
	return m.change(ctx, by, host, "", keepingHostAudit(by, want, checks), checks...)
}

// Plan returns the effects of [Manager.Change], or the error that [Manager.ForceChange] would return.
func (m *Manager) Plan(ctx context.Context, host string, want *spec.Config) (*api.ConfigPlan, error) {
	var keepsAudit bool
	var warnings []string
	plan, err := m.planChange(ctx, host, func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		keepsAudit = choosesAudit(tx, h.Name, &have.Shared, &want.Shared)
		warnings = omittedModeWarnings(tx, h.Name, &have.Shared, &want.Shared)
		return replacing(want)(tx, h, have)
	})
	if err != nil {
		return plan, err
	}
	plan.Warnings = append(plan.Warnings, warnings...)
	if keepsAudit {
		addCancellation(plan)
	}
	return plan, nil
}

// Follow removes a host's overrides of the given fields, so that they follow the site configuration.
func (m *Manager) Follow(
	ctx context.Context, by store.Actor, host string, fields []string, checks ...Precondition,
) (*spec.Config, error) {
	return m.change(ctx, by, host, "", keepingQuorum(m.following(fields)), checks...)
}

// PlanFollow returns the effects of [Manager.Follow], or the error that it would return.
func (m *Manager) PlanFollow(ctx context.Context, host string, fields []string) (*api.ConfigPlan, error) {
	return m.planChange(ctx, host, m.following(fields))
}

// hostSource returns the desired configuration of a host, with passwords.
type hostSource func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error)

func replacing(want *spec.Config) hostSource {
	return func(_ *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		want, err := want.KeepAdded(have)
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		wanted := *want
		wanted.Hostname = cmp.Or(wanted.Hostname, have.Hostname)
		if wanted.SiteAddresses == nil {
			wanted.SiteAddresses = have.SiteAddresses
		}
		wanted.Network = keptNetwork(want.Network, have.Network)
		wanted.NetworkDefaults = keptDefaults(want.NetworkDefaults, have.NetworkDefaults)
		if wanted.SubnetAddresses == nil {
			wanted.SubnetAddresses = have.SubnetAddresses
		}
		wanted.Firewall = keptFirewall(want.Firewall, have.Firewall)
		wanted.Devices = keptDevices(want.Devices, have.Devices)
		wanted.DiskEncryption = cmp.Or(want.DiskEncryption, have.DiskEncryption)
		kept, err := wanted.KeepPasswords(have)
		if err == nil && same(kept, have) {
			return have, nil
		}
		if want.Revision != 0 && want.Revision != have.Revision {
			return nil, api.Conflict.Errorf(
				"cannot configure host %s: its configuration was changed meanwhile; fetch it again and repeat the change", h.Name)
		}
		if err != nil {
			return nil, api.Invalid.Wrap(err)
		}
		if kept.Hostname != have.Hostname {
			return nil, api.Invalid.Errorf(
				"cannot configure host %s: it cannot be renamed to %q", h.Name, kept.Hostname)
		}
		if !reflect.DeepEqual(kept.UPS, have.UPS) {
			return nil, api.Invalid.Errorf("cannot configure host %s: ups belongs to the site; "+
				"change it with 'roost site config --edit'", h.Name)
		}
		if !slices.Equal(kept.SiteAddresses, have.SiteAddresses) {
			return nil, api.Invalid.Errorf("cannot configure host %s: siteAddresses belong to the site; "+
				"change its addresses with 'roost site config --edit'", h.Name)
		}
		return kept, nil
	}
}

func (m *Manager) following(fields []string) hostSource {
	return func(tx *store.Tx, h *api.Host, have *spec.Config) (*spec.Config, error) {
		if len(fields) == 0 {
			return nil, api.Invalid.Errorf("cannot remove overrides of host %s: want field names, or all", h.Name)
		}
		site := m.site(tx)
		if site == nil {
			return nil, errNoSite
		}
		_, patch := m.overrides(tx, new(converter), h.ID, have)
		for _, field := range fields {
			top, _, _ := strings.Cut(field, ".")
			switch {
			case field == "all":
				maps.DeleteFunc(patch, func(name string, _ any) bool { return !slices.Contains(hostOnly, name) })
			case !slices.Contains(sharedFields(), top):
				return nil, api.Invalid.Errorf("cannot remove override of host %s for %s: want all, or some of %s",
					h.Name, field, strings.Join(sharedFields(), ", "))
			default:
				patch = without(patch, field)
			}
			if field == "all" || field == "firewall" || field == "firewall.mode" {
				followAudit(tx, h.Name)
			}
		}
		next, err := derive(site.Config, patch, h.Personality.RunsControlPlane())
		if err == nil && store.SiteRevisions().Last(tx) != nil {
			put(tx, h.ID, have, have, site.Revision, patch) // even if the value already equaled the site's
		}
		return next, err
	}
}

// hostProposal is a valid change of a host's configuration.
type hostProposal struct {
	hostChange
	omitted removals // see [Manager.complete]
}

// addRemovals adds the losses of the change to a plan.
func (p *hostProposal) addRemovals(plan *api.ConfigPlan) {
	p.omitted.addTo(plan)
	sharedRemovals(&p.have.Shared, &p.next.Shared).addTo(plan)
}

// proposeChange validates a change.
func (m *Manager) proposeChange(tx *store.Tx, host string, want hostSource) (*hostProposal, error) {
	h, have, err := find(tx, host)
	if err != nil {
		return nil, err
	}
	var d derivation
	if changed, err := m.reconcile(tx, &d, h.ID); changed && err == nil {
		have = store.Configs().Get(tx, h.ID)
	}
	wanted, err := want(tx, h, have)
	if err != nil {
		return nil, err
	}
	next := inFormOf(wanted, have).WithUnknownOf(have)
	proposal := &hostProposal{hostChange: hostChange{h, have, next}}
	next.Shared, proposal.omitted = m.complete(tx, h.Name, &have.Shared, next.Shared)
	next.Devices = recordCards(tx, h, next.Devices)
	next.Schema = 1
	if same(next, have) {
		return proposal, nil
	}
	site := &spec.SiteConfig{}
	if current := m.site(tx); current != nil {
		site = current.Config
	}
	if err := (&pool{tx: tx}).assign(h, have, next, site); err != nil {
		return nil, api.Invalid.Wrap(err)
	}
	if err := m.checkChange(tx, &d.converter, proposal.hostChange, site); err != nil {
		return nil, err
	}
	if err := checkCephOfHost(tx, h, have.Ceph, next.Ceph, site.Ceph); err != nil && !m.undo {
		return nil, err
	}
	if err := checkStoreShareOfHost(h, have.Kubernetes, next.Kubernetes, site.Kubernetes); err != nil && !m.undo {
		return nil, err
	}
	if err := checkAddressesFree(tx, h, have, next); err != nil {
		return nil, err
	}
	if err := checkReaddress(tx, h, have, next, m.config.Host); err != nil {
		return nil, err
	}
	if err := next.CheckVirtualIPsUnused(site); err != nil {
		return nil, api.Invalid.Errorf("cannot configure host %s: %v", h.Name, err)
	}
	return proposal, nil
}

func (m *Manager) planChange(ctx context.Context, host string, want hostSource) (out *api.ConfigPlan, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		proposal, err := m.proposeChange(tx, host, want)
		if err != nil {
			return err
		}
		h := proposal.host
		have := proposal.have
		next := proposal.next
		site := sharedSettings(next.Site()) // without a site configuration there are no overrides
		if current := m.site(tx); current != nil {
			site = sharedSettings(current.Config)
		}
		plan := m.planHost(tx, new(converter), proposal.hostChange, diff(site, hostSettings(next)), site)
		plan.Warnings = slices.Concat(plan.Warnings, subnetWarnings(members(tx), h, have.Flat(), next.Flat()),
			diskWarnings(members(tx), inventories(tx), have.Ceph, next.Ceph), next.Problems())
		plan.Retry = same(next, have) && hasRolledBack(h, have)
		if plan.Retry {
			plan.Warnings = append(plan.Warnings, "The host rolled this configuration back, and will try it again.")
		}
		if risk := h.QuorumRisk(store.Hosts().Scan(tx), store.Votes().Scan(tx)); risk != "" && risksVote(have, next) {
			plan.Warnings = append(plan.Warnings, "needs --force: without this host "+risk)
		}
		if h.Personality.RunsControlPlane() {
			plan.Warnings = append(plan.Warnings, m.config.Trial(tx, have, next)...)
		}
		out = &api.ConfigPlan{Revision: have.Revision, Hosts: []api.HostConfigPlan{plan}}
		proposal.addRemovals(out)
		out.Warnings = removalWarnings(out)
		shared := cmp.Or(m.site(tx), &spec.SiteRevision{Config: &spec.SiteConfig{}}).Config
		out.Refusal = m.refusal(tx, shared, shared, []hostChange{{h, have, next}})
		return nil
	})
	return out, err
}

// change validates and stores the configuration that want returns. note is for the history, and may be empty.
func (m *Manager) change(
	ctx context.Context, by store.Actor, host, note string, want hostSource, checks ...Precondition,
) (*spec.Config, error) {
	if err := m.ensureAdded(ctx); err != nil {
		return nil, err
	}
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		proposal, err := m.proposeChange(tx, host, want)
		if err != nil {
			return err
		}
		h := proposal.host
		have := proposal.have
		next := proposal.next
		if same(next, have) && !hasRolledBack(h, have) {
			return nil
		}
		shared := cmp.Or(m.site(tx), &spec.SiteRevision{Config: &spec.SiteConfig{}}).Config
		if err := checkAuthor(tx, by, shared, shared, []hostChange{{h, have, next}}); err != nil {
			return err
		}
		plan := &api.ConfigPlan{Revision: have.Revision}
		proposal.addRemovals(plan)
		if err := checkAll(checks, plan); err != nil {
			return err
		}
		summary := summarize(have, next)
		if summary != "" {
			m.recordChange(tx, h, have, next, spec.HostRevision{By: by.Name, Note: note, Changes: summary})
		}
		putHost(tx, h.ID, next)
		putOverrides(tx, h, next)
		tx.Audit(by, "configure host", "host/"+h.ID, auditDetail("name "+h.Name, note, cmp.Or(summary, "retry")))
		return nil
	})
	if err != nil {
		return nil, err
	}
	return m.Show(ctx, host)
}

// checkChange returns an error if a host cannot make a change. The values of the site configuration have already been
// checked.
func (m *Manager) checkChange(tx *store.Tx, v *converter, change hostChange, site *spec.SiteConfig) error {
	h := change.host
	have := change.have
	next := change.next
	if err := v.validate(next, site); err != nil {
		return api.Invalid.Wrap(err)
	}
	if m.undo {
		return checkUndo(tx, h, have, next)
	}
	if own := untolerated(next.WithoutInherited(site).Problems(), v.site(site).problems()); len(own) > 0 {
		if err := refuseAdded(own, have.Problems()); err != nil {
			return err
		}
	}
	if err := m.checkServersOfHost(have, next, site); err != nil {
		return err
	}
	if err := catalogue.Check(next.Alarms, have.Alarms); err != nil {
		return api.Invalid.Wrap(err)
	}
	if err := checkNetwork(tx, h, have, next, site); err != nil {
		return api.Invalid.Wrap(err)
	}
	if err := checkReachable(tx, h, have, next); err != nil {
		return err
	}
	err := cmp.Or(m.checkSystem(tx, h, have, next), checkAddons(h, have, next), checkProxy(h, have, next),
		checkDevices(tx, h, have, next), checkSystemDisk(tx, h, have, next), checkCPUModel(h, have, next),
		checkIsolation(tx, h, have, next))
	if err != nil {
		return err
	}
	if err := checkWitness(tx, h, have, next); err != nil {
		return err
	}
	return cmp.Or(checkFamily(have, next), checkKeepsIPv6(tx, h, have, next),
		checkKubernetesChange(have.Kubernetes, next.Kubernetes), checkLoadBalancerPool(h, have, next, site))
}

// same reports whether two configurations are equal, ignoring their revisions.
func same[T spec.Config | spec.SiteConfig](a, b *T) bool {
	return reflect.DeepEqual(toDocument(a), toDocument(b))
}

// minMemory is the memory in bytes that a release needs unless its recipe requires more.
const minMemory = 2 << 30

// checkReachable refuses changes that would make the host unreachable, and so impossible to reconfigure.
func checkReachable(tx *store.Tx, h *api.Host, have, next *spec.Config) error {
	if err := checkMove(tx, h, have, next); err != nil {
		return err
	}
	if have.Network != nil && next.Network == nil { // the addresses under interfaces were not reserved meanwhile
		if err := checkAddressesFree(tx, h, have, next); err != nil {
			return err
		}
	}
	if reflect.DeepEqual(next.Interfaces, have.Interfaces) && reflect.DeepEqual(next.Resources, have.Resources) {
		return nil
	}
	machine := store.Inventories().Peek(tx, h.ID)
	if machine == nil {
		return nil
	}
	if err := checkInterfaces(machine, have, next); err != nil {
		return api.Invalid.Errorf("cannot configure host %s: %v", h.Name, err)
	}
	if !reflect.DeepEqual(next.Resources, have.Resources) {
		if err := machine.Fits(&next.Resources, minMemory); err != nil {
			return api.Invalid.Errorf("cannot configure host %s: %v", h.Name, err)
		}
	}
	return nil
}

// checkKubernetesChange refuses changes that an existing cluster cannot follow: its nodes, services and certificate
// names are fixed at creation.
func checkKubernetesChange(have, want *spec.Kubernetes) error {
	if have == nil || want == nil {
		return nil
	}
	k := have.Defaults()
	next := want.Defaults()
	if k.Pods == next.Pods && k.Services == next.Services && k.Domain == next.Domain {
		return nil
	}
	return api.Invalid.Errorf("cannot change the networks or the domain of Kubernetes: it was created with pods %s, services %s and domain %s", k.Pods, k.Services, k.Domain)
}

func find(tx *store.Tx, host string) (*api.Host, *spec.Config, error) {
	h, err := store.FindHost(tx, host)
	if err != nil {
		return nil, nil, err
	}
	c := store.Configs().Get(tx, h.ID)
	if c == nil {
		return nil, nil, api.NotFound.Errorf("cannot find configuration of host %s: it has not been approved", h.Name)
	}
	return h, c, nil
}
