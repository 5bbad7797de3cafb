package enroll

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

// adoption is the stored request of a host that waits for readmission.
type adoption struct {
	api.Adoption
	Retired bool `json:"retired,omitempty"` // see [Former]
}

func adoptions() store.Table[adoption] { return store.TableOf[adoption]("adoption") }

// Former identifies a former host by its certificate, which the caller has verified.
type Former struct {
	ID  string
	Key images.Digest
	// Retired is set if a removed controller signed the certificate. That controller's key may be compromised, so the
	// host is trusted no more than an unknown machine.
	Retired bool
}

// removal records that an operator removed a host from the site. Its certificate still verifies.
type removal struct {
	Schema int    `json:"schema"` // 1
	Name   string `json:"name"`

	Key images.Digest `json:"key,omitempty"` // the host's key; empty if an earlier release wrote the record

	Reset string `json:"reset,omitempty"` // see [api.Problem]
}

const removalKind = "removal"

func removals() store.Table[removal] { return store.TableOf[removal](removalKind) }

// forget removes a host and prevents its readmission.
func forget(tx *store.Tx, h *api.Host) {
	if h.Phase != api.Discovered || h.IsFormer() { // others have no certificate
		removals().PutAs(tx, h.ID, &removal{Schema: 1, Name: h.Name, Key: h.Fingerprint})
	}
	remove(tx, h.ID)
}

// Adopt records a host that was approved after the backup from which the site was restored. Like an unknown machine,
// it has no access until an operator approves it. If a removed controller signed its certificate, the approval must
// include its fingerprint.
func (m *Manager) Adopt(
	ctx context.Context, by store.Actor, former Former, a *api.Adoption,
) (host *api.Host, err error) {
	if !m.allow(by.Source, m.config.Now()) {
		return nil, api.Busy.Errorf("cannot readmit host: too many requests from %s; try again in a few seconds",
			by.Source)
	}
	if err := checkAdoption(a); err != nil {
		return nil, err
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error { host, err = findFormer(tx, former); return err })
	if err != nil {
		return nil, err
	}
	if host == nil || host.Availability == api.Offline {
		host, err = m.adopt(ctx, by, former, a)
		if err != nil {
			return nil, err
		}
	}
	m.MarkSeen(former.ID)
	return host, nil
}

func checkAdoption(a *api.Adoption) error {
	refuse := func(err error) error { return api.Invalid.Errorf("cannot readmit host %s: %v", a.Name, err) }
	switch {
	case a.Schema != 1 || a.Report.Schema != 1:
		return refuse(fmt.Errorf("unknown schema %d", a.Schema))
	case a.Name == "":
		return refuse(fmt.Errorf("it reports no name"))
	case a.Report.Inventory == nil || len(a.Report.Inventory.MACs()) == 0:
		return refuse(fmt.Errorf("it reports no network interface"))
	case a.Personality.RunsControlPlane():
		return &api.Problem{
			Kind:   api.Conflict,
			Detail: "cannot readmit controller " + a.Name + ": its store differs from the backup",
			Hint:   "boot it from the network and approve it to reinstall it",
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
		return refuse(fmt.Errorf("its request is larger than %d bytes", enrollmentLimit))
	}
	return nil
}

// findFormer returns the record of a host that requests readmission, or nil if there is none yet.
func findFormer(tx *store.Tx, former Former) (*api.Host, error) {
	h := store.Hosts().Get(tx, former.ID)
	removed := removals().Get(tx, former.ID)
	switch {
	case h != nil && h.Fingerprint != former.Key:
		return nil, api.Denied.Errorf("cannot readmit host %s: its key has been replaced", h.Name)
	case h == nil && removed != nil && (removed.Key == "" || removed.Key == former.Key):
		// With another key, the removed record was that of an impostor.
		return nil, api.Gone.Errorf("cannot readmit host %s: an operator has removed it from the site", former.ID)
	}
	return h, nil
}

func (m *Manager) adopt(
	ctx context.Context, by store.Actor, former Former, a *api.Adoption,
) (host *api.Host, err error) {
	id := former.ID
	c := claimOf(former.Key, a.Report.Inventory)
	var evicted string
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		host, err = findFormer(tx, former)
		if err != nil || host != nil && host.Phase != api.Discovered {
			return err
		}
		others := slices.DeleteFunc(store.Hosts().Scan(tx), func(h *api.Host) bool { return h.ID == id })
		decision, err := admit(c, by.Source, others, m.liveIn(others, tx.Now()), m.config.Limits)
		if err != nil {
			return err
		}
		// decision.host is a record of this same machine, which was about to be reinstalled.
		evicted = cmp.Or(decision.evicts, decision.host)
		evict(tx, evicted)
		if host == nil {
			host = &api.Host{
				Schema: 1, ID: id, Phase: api.Discovered,
				HostAdmission: api.HostAdmission{Fingerprint: former.Key, FirstSeen: tx.Now()},
			}
			tx.Audit(by, "ask to be taken back", "host/"+id, // frozen: audit action
				fmt.Sprintf("name %s, key %s", a.Name, trust.Show(former.Key)))
		}
		describeFormer(host, a, by.Source)
		if former.Retired {
			host.Reason += "; compare its key, for a former controller signed its certificate"
		}
		if slices.ContainsFunc(others, func(o *api.Host) bool { return o.Name == a.Name }) {
			host.Name = "new-" + id[:min(len(id), 8)]
		}
		host.Conflicts = decision.conflicts
		host.LastSeen = tx.Now()
		store.Hosts().Put(tx, host)
		flagConflicts(tx, others, host)
		store.Inventories().PutAs(tx, id, a.Report.Inventory)
		stripped := adoption{*a, former.Retired}
		stripped.Report = api.Report{Schema: 1, Software: a.Report.Software}
		adoptions().PutAs(tx, id, &stripped)
		return nil
	})
	if evicted != "" && err == nil {
		m.wakeAll()
	}
	return host, err
}

// describeFormer copies the facts of a readmission request into the host's new record.
func describeFormer(h *api.Host, a *api.Adoption, source string) {
	r := &a.Report
	r.Inventory.Describe(h)
	h.UUID = api.UniqueUUID(r.Inventory.System.UUID)
	h.BootID = r.BootID
	h.Origin = r.Origin
	h.SecureBoot = r.SecureBoot
	h.Name = a.Name
	h.Personality = a.Personality
	h.Disk = a.Disk
	h.Software = r.Software
	h.Vitals = r.Vitals
	h.Software.Target = api.Target{}
	h.Addresses = []string{source}
	h.Administrative = api.Locked
	h.Operational = api.Disabled
	h.Availability = api.Online
	h.SetReason("", "was host "+a.Name+" of this site; it is not in the backup")
}

func (m *Manager) isFormer(ctx context.Context, ref string) (former bool, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		former = err == nil && h.IsFormer()
		return nil // the next lookup reports any error
	})
	return former, err
}

// readmit returns a former host to the site without reinstalling it.
func (m *Manager) readmit(
	ctx context.Context, by store.Actor, ref string, approval *api.Approval,
) (host *api.Host, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		found, err := m.checkApproval(tx, by, ref, approval)
		if err != nil {
			return err
		}
		host = found.host
		a := adoptions().Get(tx, host.ID)
		if a == nil {
			return api.Conflict.Errorf("cannot readmit host %s: its request is incomplete; forget it so that it sends a new one", host.Name)
		}
		if err := checkReadmission(approval, &a.Adoption); err != nil {
			return err
		}
		if a.Retired && approval.Fingerprint == "" {
			return &api.Problem{
				Kind: api.Conflict,
				Detail: "cannot readmit host " + host.Name + ": a removed controller signed its certificate, " +
					"and that controller's key may be compromised",
				Hint: "read the host's key on its console or with ssh admin@ADDRESS systemctl status roostd, " +
					"and give it with --fingerprint",
			}
		}
		name := cmp.Or(approval.Name, a.Name)
		if slices.ContainsFunc(found.others, func(o *api.Host) bool { return o.Name == name }) {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: fmt.Sprintf("cannot readmit host %s as %s: another host has this name", host.Name, name),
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
		host.Phase = api.Approved
		host.SetReason(api.CodeRejoining, "rejoining the site") // frozen: release 0.4 compares it
		if err := m.configureFormer(tx, found, &a.Config); err != nil {
			return err
		}
		adoptions().Delete(tx, host.ID)
		found.save(tx, by)
		if err := m.authorize(tx, by, found); err != nil {
			return err
		}
		tx.Audit(by, "take host back", "host/"+host.ID, fmt.Sprintf("name %s, personality %s, key %s",
			name, host.Personality, trust.Show(host.Fingerprint)))
		return nil
	})
	return host, err
}

// checkReadmission refuses an approval that changes more than the host's name.
func checkReadmission(approval *api.Approval, a *api.Adoption) error {
	asked := *approval
	asked.Name = ""
	asked.Fingerprint = ""
	if asked.Personality == a.Personality {
		asked.Personality = ""
	}
	if asked != (api.Approval{}) {
		return &api.Problem{
			Kind:   api.Invalid,
			Detail: fmt.Sprintf("cannot readmit host %s: its personality, disk and release cannot be changed", a.Name),
			Hint:   "approve it with its name alone; to reinstall it, forget it and boot it from the network",
		}
	}
	return api.Invalid.Wrap(spec.CheckName(approval.Name))
}
