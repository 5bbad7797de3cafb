package enrol

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// adoption is the request of a host that waits to be taken back.
type adoption struct {
	api.Adoption
	Retired bool `json:"retired,omitempty"` // see [Former]
}

func adoptions() store.Table[adoption] { return store.PerHost[adoption]("adoption") }

// Former is a host by the certificate that it shows, which the caller has checked.
type Former struct {
	ID  string
	Key images.Digest
	// A controller that has left the site signed it. That one's key may be in anybody's hands, so the certificate
	// proves no more than that of an unknown machine.
	Retired bool
}

// removal says that an operator removed a host from the site. Its certificate still verifies.
type removal struct {
	Schema int    `json:"schema"` // 1
	Name   string `json:"name"`

	Key images.Digest `json:"key,omitempty"` // of the host; empty: an earlier release did not note it
}

const removalKind = "removal"

func removals() store.Table[removal] { return store.PerHost[removal](removalKind) }

// forget removes a host on purpose: it cannot ask to be taken back.
func forget(tx *store.Tx, h *api.Host) {
	if h.Phase != api.Discovered || h.IsFormer() { // others have no certificate
		removals().PutAs(tx, h.ID, &removal{Schema: 1, Name: h.Name, Key: h.Fingerprint})
	}
	remove(tx, h.ID)
}

// Adopt records a host that was admitted after the backup from which the site was restored. It waits for an operator,
// as unknown machines do, and has no access until then. Who takes back one with a certificate of a former controller
// has to name its key.
func (m *Manager) Adopt(ctx context.Context, by store.Actor, who Former, a *api.Adoption) (host *api.Host, err error) {
	if !m.allow(by.Source, m.config.Now()) {
		return nil, api.Busy.Errorf("cannot take host back: too many requests from %s; try again in a few seconds",
			by.Source)
	}
	if err := checkAdoption(a); err != nil {
		return nil, err
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error { host, err = known(tx, who); return err })
	if err != nil {
		return nil, err
	}
	if host == nil || host.Availability == api.Offline {
		if host, err = m.adopt(ctx, by, who, a); err != nil {
			return nil, err
		}
	}
	m.Heard(who.ID)
	return host, nil
}

func checkAdoption(a *api.Adoption) error {
	refuse := func(err error) error { return api.Invalid.Errorf("cannot take host %s back: %v", a.Name, err) }
	switch {
	case a.Schema != 1 || a.Report.Schema != 1:
		return refuse(fmt.Errorf("unknown schema %d", a.Schema))
	case a.Name == "":
		return refuse(fmt.Errorf("it tells no name"))
	case a.Report.Inventory == nil || len(a.Report.Inventory.MACs()) == 0:
		return refuse(fmt.Errorf("it reports no network interface"))
	case a.Personality.RunsControlPlane():
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot take controller " + a.Name + " back: its copy of the site is not that of the backup",
			Hint:   "boot it from the network and approve it to install it anew",
		}
	}
	if err := a.Personality.Validate(); err != nil {
		return err
	}
	if err := spec.CheckName(a.Name); err != nil {
		return refuse(err)
	}
	if err := a.Config.Validate(); err != nil {
		return refuse(err)
	}
	if !shorten(a, a.Report.Inventory) {
		return refuse(fmt.Errorf("its facts are larger than %d bytes", enrolmentLimit))
	}
	return nil
}

// known returns the record of a host that asks to be taken back; nil when there is none yet.
func known(tx *store.Tx, who Former) (*api.Host, error) {
	h, removed := store.Hosts().Get(tx, who.ID), removals().Get(tx, who.ID)
	switch {
	case h != nil && h.Fingerprint != who.Key:
		return nil, api.Denied.Errorf("cannot take host %s back: its key has been replaced", h.Name)
	case h == nil && removed != nil && (removed.Key == "" || removed.Key == who.Key):
		// else it was somebody in its name
		return nil, api.Gone.Errorf("cannot take host %s back: an operator has removed it from the site", who.ID)
	}
	return h, nil
}

func (m *Manager) adopt(ctx context.Context, by store.Actor, who Former, a *api.Adoption) (host *api.Host, err error) {
	id, c := who.ID, claimOf(who.Key, a.Report.Inventory)
	var evicted string
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		if host, err = known(tx, who); err != nil || host != nil && host.Phase != api.Discovered {
			return err
		}
		others := slices.DeleteFunc(store.Hosts().Scan(tx), func(h *api.Host) bool { return h.ID == id })
		decision, err := admit(c, by.Source, others, m.liveIn(others, tx.Now()), m.config.Limits)
		if err != nil {
			return err
		}
		// the latter is this machine, which was about to be installed anew
		evicted = cmp.Or(decision.evicts, decision.host)
		evict(tx, evicted)
		if host == nil {
			host = &api.Host{
				Schema: 1, ID: id, Phase: api.Discovered,
				HostAdmission: api.HostAdmission{Fingerprint: who.Key, FirstSeen: tx.Now()},
			}
			tx.Audit(by, "ask to be taken back", "host/"+id,
				fmt.Sprintf("name %s, key %s", a.Name, trust.Show(who.Key)))
		}
		remember(host, a, by.Source)
		if who.Retired {
			host.Reason += "; compare its key, for a former controller signed its certificate"
		}
		if slices.ContainsFunc(others, func(o *api.Host) bool { return o.Name == a.Name }) {
			host.Name = "new-" + id[:min(len(id), 8)]
		}
		host.Rivals, host.LastSeen = decision.rivals, tx.Now()
		store.Hosts().Put(tx, host)
		flagRivals(tx, others, host)
		store.Inventories().PutAs(tx, id, a.Report.Inventory)
		stripped := adoption{*a, who.Retired}
		stripped.Report = api.Report{Schema: 1, Software: a.Report.Software}
		adoptions().PutAs(tx, id, &stripped)
		return nil
	})
	if evicted != "" && err == nil {
		m.wakeAll()
	}
	return host, err
}

// remember copies what a host says of itself into its new record.
func remember(h *api.Host, a *api.Adoption, source string) {
	r := &a.Report
	r.Inventory.Describe(h)
	h.UUID, h.BootID, h.Origin, h.SecureBoot = properUUID(r.Inventory.System.UUID), r.BootID, r.Origin, r.SecureBoot
	h.Name, h.Personality, h.Disk, h.Software, h.Vitals = a.Name, a.Personality, a.Disk, r.Software, r.Vitals
	h.Software.Target = api.Target{}
	h.Addresses = []string{source}
	h.Administrative, h.Operational, h.Availability = api.Locked, api.Disabled, api.Online
	h.Reason = "was host " + a.Name + " of this site; it is not in the backup"
}

func (m *Manager) isFormer(ctx context.Context, ref string) (former bool, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		former = err == nil && h.IsFormer()
		return nil // who looks for it next says what is wrong
	})
	return former, err
}

// takeBack makes a former host one of the site again, as it is.
func (m *Manager) takeBack(
	ctx context.Context, by store.Actor, ref string, approval *api.Approval,
) (host *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := m.judge(tx, by, ref, approval)
		if err != nil {
			return err
		}
		host = found.host
		a := adoptions().Get(tx, host.ID)
		if a == nil {
			return api.Conflict.Errorf("cannot take host %s back: its facts are incomplete; forget it, and it asks again", host.Name)
		}
		if err := unchanged(approval, &a.Adoption); err != nil {
			return err
		}
		if a.Retired && approval.Fingerprint == "" {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: "cannot take host " + host.Name +
					" back: a controller that has left the site signed its certificate, " +
					"and others may have that one's key",
				Hint: "find the host's key in its own journal, with journalctl -u roostd, and give it with --fingerprint",
			}
		}
		name := cmp.Or(approval.Name, a.Name)
		if slices.ContainsFunc(found.others, func(o *api.Host) bool { return o.Name == name }) {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: fmt.Sprintf("cannot take host %s back as %s: another host has this name", host.Name, name),
				Hint:   "give it another name with --as",
			}
		}
		host.Name = name
		host.Approval = &api.Approval{
			Personality: a.Personality, Name: approval.Name, Fingerprint: host.Fingerprint, Disk: a.Disk,
			By: by.Name, Time: tx.Now(),
		}
		if running := a.Report.Software.Running; running != nil {
			host.Approval.Release = running.Digest
		}
		host.Phase, host.Reason = api.Approved, "returns to the site"
		config := a.Config
		config.Schema, config.Revision, config.Hostname = 1, 0, name
		if err := config.Validate(); err != nil {
			return api.Invalid.Wrap(err)
		}
		store.FirstConfig(tx, host.ID, &config)
		adoptions().Delete(tx, host.ID)
		found.settle(tx, by)
		tx.Audit(by, "take host back", "host/"+host.ID, fmt.Sprintf("name %s, personality %s, key %s",
			name, host.Personality, trust.Show(host.Fingerprint)))
		return nil
	})
	return host, err
}

// unchanged refuses an approval that asks for more than another name.
func unchanged(approval *api.Approval, a *api.Adoption) error {
	asked := *approval
	asked.Name, asked.Fingerprint = "", ""
	if asked.Personality == a.Personality {
		asked.Personality = ""
	}
	if asked != (api.Approval{}) {
		return &api.Problem{
			Kind:   api.Invalid,
			Detail: fmt.Sprintf("cannot take host %s back: it stays as it is, and so do its personality, disk and release", a.Name),
			Hint:   "approve it with its name alone; to install it anew, forget it and boot it from the network",
		}
	}
	return api.Invalid.Wrap(spec.CheckName(approval.Name))
}
