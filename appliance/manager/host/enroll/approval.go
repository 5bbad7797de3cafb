package enroll

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/systemdisk"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

func (m *Manager) approveAutomatically(ctx context.Context, host *api.Host, inventory *api.Inventory) error {
	if host.Phase != api.Discovered {
		return nil
	}
	approval, err := m.automaticApproval(ctx, host, inventory)
	if approval == nil || err != nil {
		return err
	}
	approved, err := m.Approve(ctx, store.Actor{Name: "manager/trust"}, host.ID, approval)
	m.mu.Lock()
	delete(m.retry, host.ID)
	if err != nil {
		m.retry[host.ID] = true
	}
	m.mu.Unlock()
	if err != nil {
		reason := "waiting for approval: " + err.Error()
		if reason == host.Reason {
			return nil // recorded already
		}
		m.config.Log.Error("cannot approve machine automatically", "host", host.ID, "error", err)
		return m.setReason(ctx, host, reason)
	}
	*host = *approved
	return nil
}

// retryApproval retries a failed automatic approval. The cause is often temporary: the machine rebooted so quickly
// that its previous record still seemed alive.
func (m *Manager) retryApproval(ctx context.Context, id string) error {
	m.mu.Lock()
	again := m.retry[id]
	m.mu.Unlock()
	if !again {
		return nil
	}
	var host *api.Host
	var inventory *api.Inventory
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		host = store.Hosts().Get(tx, id)
		inventory = store.Inventories().Get(tx, id)
		return nil
	})
	if err != nil || host == nil {
		return err
	}
	return m.approveAutomatically(ctx, host, inventory)
}

// setReason records why a machine is waiting.
func (m *Manager) setReason(ctx context.Context, host *api.Host, reason string) error {
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if h := store.Hosts().Get(tx, host.ID); h != nil && h.Phase == api.Discovered {
			h.SetReason("", reason)
			store.Hosts().Put(tx, h)
			*host = *h
		}
		return nil
	})
	return err
}

// Approve admits the machine that ref names, and signs the grant that it is waiting for.
func (m *Manager) Approve(ctx context.Context, by store.Actor, ref string, approval *api.Approval) (*api.Host, error) {
	former, err := m.isFormer(ctx, ref)
	if err != nil {
		return nil, err
	}
	if former {
		return m.readmit(ctx, by, ref, approval)
	}
	// Report errors in the request before errors with the release.
	err = m.config.Store.View(ctx, func(tx *store.Tx) (err error) {
		approval, err = amend(tx, ref, approval)
		if err != nil {
			return err
		}
		if err := approval.Validate(); err != nil {
			return err
		}
		_, err = m.checkApproval(tx, by, ref, approval)
		return err
	})
	if err != nil {
		return nil, err
	}
	m.config.ReleaseLock.Lock()
	defer m.config.ReleaseLock.Unlock()
	release, needs, err := m.chooseRelease(ctx, ref, approval)
	if err != nil {
		return nil, err
	}
	var host *api.Host
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := m.checkApproval(tx, by, ref, approval)
		if err != nil {
			return err
		}
		h := found.host
		why := cmp.Or(api.CheckInstall(release, found.others), api.CheckPersonality(release, approval.Personality))
		if why != nil {
			why.Detail = fmt.Sprintf("cannot approve host %s with %s %s: %s",
				h.Name, release.Name, release.Version, why.Detail)
			return why
		}
		for _, former := range found.replaced { // the machine is reinstalled, so its disks stay
			if m.config.Departures != nil {
				m.config.Departures.Depart(tx, former, true)
			}
			if m.config.Replaced != nil {
				m.config.Replaced(tx, former.ID, h.ID)
			}
		}
		found.inherit(tx, by, approval)
		if err := m.assign(tx, found, approval, by, release, needs); err != nil {
			return err
		}
		found.save(tx, by)
		if err := m.authorize(tx, by, found); err != nil {
			return err
		}
		tx.Audit(by, "approve host", "host/"+h.ID,
			// frozen: roost audit of release 0.4 takes the name of a host from the words before the first comma
			fmt.Sprintf("name %s, personality %s, key %s, disk %s, release %s %s",
				h.Name, h.Personality, trust.Show(h.Fingerprint), h.Disk, release.Name, release.Version))
		host = h
		return nil
	})
	if err != nil {
		return nil, err
	}
	m.wakeAll()
	return host, nil
}

// candidate is a machine that passed the checks for approval.
type candidate struct {
	host     *api.Host
	replaced []*api.Host // previous records of the same hardware
	others   []*api.Host // all other hosts that remain

	config    *spec.Config     // configuration of the host that is reinstalled or approved again; otherwise nil
	overrides *spec.Difference // likewise; only they show which of the site's settings it has removed

	// Configuration without and with the choices of the request; usual is nil if it has none.
	usual, requested *spec.Config
}

func (m *Manager) checkApproval(tx *store.Tx, by store.Actor, ref string, approval *api.Approval) (*candidate, error) {
	h, err := store.FindHost(tx, ref)
	if err != nil {
		return nil, err
	}
	hosts := store.Hosts().Scan(tx)
	conflicts := conflictsOf(h, hosts)
	live := m.liveIn(hosts, tx.Now())
	c := claim{uuid: api.UniqueUUID(h.UUID), macs: h.MACs}
	if inventory := store.Inventories().Get(tx, h.ID); inventory != nil {
		c = claimOf(h.Fingerprint, inventory)
	}
	out := &candidate{host: h}
	if h.InstallationFailed() { // it keeps its addresses, and what it has inherited from a reinstalled host
		out.config = store.Configs().Get(tx, h.ID)
	}
	for _, other := range hosts {
		switch {
		case other.ID == h.ID:
		case slices.Contains(conflicts, other) && !live(other.ID) && sameHardware(c, other):
			out.replaced = append(out.replaced, other)
		default:
			out.others = append(out.others, other)
		}
	}
	return out, checkApprovable(h, c, approval, conflicts, live, strings.HasPrefix(by.Name, "operator/"))
}

// save stores the approved host and removes its previous records.
func (c *candidate) save(tx *store.Tx, by store.Actor) {
	for _, former := range c.replaced {
		c.replace(tx, by, former)
	}
	c.host.Conflicts = nil
	store.Hosts().Put(tx, c.host)
}

func (c *candidate) replace(tx *store.Tx, by store.Actor, former *api.Host) {
	forget(tx, former)
	tx.Audit(by, "forget host", "host/"+former.ID, "replaced by host/"+c.host.ID)
}

func conflictsOf(h *api.Host, hosts []*api.Host) (conflicts []*api.Host) {
	for _, other := range hosts {
		if slices.Contains(h.Conflicts, other.ID) {
			conflicts = append(conflicts, other)
		}
	}
	return conflicts
}

// chooseRelease returns the release to install.
func (m *Manager) chooseRelease(
	ctx context.Context, ref string, approval *api.Approval,
) (*api.Release, *images.Needs, error) {
	digest := approval.Release
	if digest == "" {
		err := m.config.Store.View(ctx, func(tx *store.Tx) error {
			h, err := store.FindHost(tx, ref)
			if err != nil {
				return err
			}
			inventory := cmp.Or(store.Inventories().Get(tx, h.ID), &api.Inventory{})
			digest = store.ReleaseFor(tx, inventory.CPU.Architecture)
			return nil
		})
		if err != nil {
			return nil, nil, err
		}
	}
	if digest == "" {
		return nil, nil, &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot approve host: the site has no release to install",
			Hint:   "push one with roost release push",
		}
	}
	return m.config.Depot.Release(ctx, digest)
}

// assign creates the grant for a machine and marks it approved.
func (m *Manager) assign(
	tx *store.Tx, c *candidate, a *api.Approval, by store.Actor, release *api.Release, needs *images.Needs,
) error {
	h := c.host
	others := c.others
	site := store.Sites().Get(tx, "site")
	enrollment := enrollments().Get(tx, h.ID)
	inventory := store.Inventories().Get(tx, h.ID)
	if site == nil || enrollment == nil || inventory == nil {
		return api.Conflict.Errorf("cannot approve host %s: its enrollment is incomplete", h.Name)
	}
	switch {
	case inventory.Firmware.Kind == "bios":
		return api.Invalid.Errorf(
			"cannot approve host %s: it started with BIOS firmware, and a release needs UEFI; switch the firmware's boot mode",
			h.Name,
		)
	case inventory.CPU.Architecture != release.Architecture:
		return api.Invalid.Errorf(
			"cannot approve host %s: release %s %s is for %s, the machine is %s",
			h.Name, release.Name, release.Version, release.Architecture, inventory.CPU.Architecture,
		)
	}
	h.Later = false
	if a.Personality.RunsControlPlane() && !m.config.Authority.IsRoot() {
		h.Later = api.FirstController(others) != nil || store.Placement(tx).Clustered
		if err := m.checkController(tx, h, a, enrollment); err != nil {
			return err
		}
	}
	name := cmp.Or(a.Name, h.Name)
	if slices.ContainsFunc(others, func(o *api.Host) bool { return o.Name == name }) {
		return api.Conflict.Errorf("cannot approve host %s as %s: another host has this name already", h.Name, name)
	}
	h.Name = name
	config := cmp.Or(c.config, m.configure(tx, h))
	disk, err := systemdisk.Choose(inventory, config, a.Disk, needs.Disk)
	if err != nil {
		return err
	}
	stored := *a
	stored.By = by.Name
	stored.Time = tx.Now()
	stored.Fingerprint = h.Fingerprint
	stored.Release = release.Digest
	stored.Disk = disk
	h.Approval = &stored
	h.Personality = a.Personality
	h.Disk = disk
	h.Phase = api.Approved
	h.Availability = api.Online
	h.SetReason("", "enrolling")
	wasVoter := c.config != nil && (a.Personality.RunsControlPlane() || a.Personality.IsWitness(config))
	config.Vote = a.Vote || wasVoter && config.Vote
	if a.Network != nil {
		c.usual = m.usual(tx, h, config)
	}
	if err := m.connect(tx, h, config, release); err != nil {
		return err
	}
	c.requested = new(*config)
	if (a.Personality.RunsControlPlane() || a.Personality.IsWitness(config)) && !wasVoter &&
		!m.config.Authority.IsRoot() {
		configureVoter(config, store.Configs().Get(tx, m.config.Authority.Host()), h)
	}
	bridgeLAN(config, h, inventory)
	if a.Resources != nil {
		isolates := config.CPU.Isolate && a.Resources.CPU.Platform != "" // no flag overrides it
		config.Resources = *a.Resources
		config.CPU.Isolate = config.CPU.Isolate || isolates
	}
	if err := config.Validate(); err != nil {
		return api.Invalid.Wrap(err)
	}
	if err := checkAddresses(tx, config, others); err != nil {
		return err
	}
	if err := checkFenced(store.Fences().Scan(tx), h, config, others); err != nil {
		return err
	}
	if err := checkSuccessor(tx, config, a); err != nil {
		return err
	}
	if err := inventory.Fits(&config.Resources, needs.Memory); err != nil {
		return &api.Problem{
			Kind:   api.Invalid,
			Detail: fmt.Sprintf("cannot approve host %s: %v", h.Name, err),
			Hint:   "override its resources with --platform-cpus and --huge-pages; an empty --platform-cpus reserves none",
		}
	}
	store.FirstConfig(tx, h.ID, config)
	if c.overrides != nil {
		store.SetOverrides(tx, h.ID, c.overrides)
	}
	grant, err := m.grant(tx, h, enrollment, site, release, config)
	if err != nil {
		return err
	}
	h.Approval.Authority = "" // it is in the grant
	grants().PutAs(tx, h.ID, grant)
	return nil
}

func (m *Manager) configure(tx *store.Tx, h *api.Host) *spec.Config {
	if m.config.Configure != nil {
		if config := m.config.Configure(tx, h.ID); config != nil {
			config.Schema = 1
			config.Hostname = h.Name
			return config
		}
	}
	return &spec.Config{Schema: 1, Hostname: h.Name}
}

func (m *Manager) grant(
	tx *store.Tx, h *api.Host, e *api.Enrollment, site *api.Site, release *api.Release, config *spec.Config,
) (_ *api.Grant, err error) {
	now := tx.Now()
	a := m.config.Authority
	out := &api.Assignment{
		Schema: 1, Site: site.Name, Root: a.RootPEM(), Host: h.ID, Name: h.Name, Personality: h.Personality,
		Fingerprint: h.Fingerprint, Nonce: e.Nonce, Disk: h.Disk, Wipe: h.Approval.Wipe,
		Release: release.Digest, Repository: release.Name, Registry: m.config.Registry, Controllers: site.Controllers,
		Config: *h.Personality.ConfigFor(config), Time: now,
	}
	out.Registry = cmp.Or(m.provisioningURL(tx), out.Registry) // the machine is in that subnet now
	switch {
	case !h.Personality.RunsControlPlane():
	case a.IsRoot():
		err = m.grantFirstController(tx, out, e, site)
	default:
		err = m.grantJoiningController(tx, out, e, site, h)
	}
	if err != nil {
		return nil, err
	}
	return a.Certify(out, e)
}
