package enroll

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// enrollmentLimit is the maximum number of bytes stored for an unapproved machine, plus at most as many in its host
// record. With the maximum number of waiting machines, half of the store remains free.
const enrollmentLimit = 128 << 10

// Enroll records a machine that proved possession of key. Enrolling again only updates its facts.
func (m *Manager) Enroll(ctx context.Context, key images.Digest, source string, e *api.Enrollment) (*api.Host, error) {
	now := m.config.Now()
	if !m.allow(source, now) {
		return nil, api.Busy.Errorf("cannot enroll: too many requests from %s; try again in a few seconds", source)
	}
	if err := checkEnrollment(e, key); err != nil {
		return nil, err
	}
	if !shorten(e, &e.Inventory) {
		return nil, api.Invalid.Errorf("cannot enroll: the request is larger than %d bytes", enrollmentLimit)
	}
	inventory := e.Inventory
	c := claimOf(key, &inventory)
	var evicted string
	var host *api.Host
	var installed bool // according to a previous record, so a seed's selector must not approve it again
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		hosts := store.Hosts().Scan(tx)
		installed = slices.ContainsFunc(hosts, func(h *api.Host) bool {
			return (h.Phase == api.Installed || h.Phase == api.InService) && sameHardware(c, h)
		})
		if e.Installed && slices.ContainsFunc(hosts, func(h *api.Host) bool {
			return h.Phase != api.Discovered && h.Fingerprint != key && !h.Reinstalling(tx.Now()) && sameHardware(c, h)
		}) {
			return api.Conflict.Errorf("cannot enroll: the machine is a host of the site; to install it again, run " +
				"roost host forget first")
		}
		decision, err := admit(c, source, hosts, m.liveIn(hosts, tx.Now()), m.config.Limits)
		if err != nil {
			return err
		}
		evicted = decision.evicts
		evict(tx, evicted)
		host = m.record(tx, decision, c)
		describe(host, e, source, tx.Now())
		host.Conflicts = decision.conflicts
		store.Hosts().Put(tx, host)
		flagConflicts(tx, hosts, host)
		stripped := *e
		stripped.Inventory = api.Inventory{}
		enrollments().PutAs(tx, host.ID, &stripped)
		store.Inventories().PutAs(tx, host.ID, &inventory)
		return nil
	})
	if err != nil {
		return nil, err
	}
	m.MarkSeen(host.ID)
	if evicted != "" {
		m.wakeAll() // the evicted machine may be waiting for its grant
	}
	if installed && m.config.Auto != nil {
		return host, nil
	}
	return host, m.approveAutomatically(ctx, host, &inventory)
}

// evict removes a waiting machine, unless host is empty.
func evict(tx *store.Tx, host string) {
	if host == "" {
		return
	}
	remove(tx, host)
	tx.AuditEnrollment(
		store.Actor{Name: "manager/trust"}, "expire host", "host/"+host, "evicted for another waiting machine",
	)
}

// flagConflicts records the conflict with host on the other machines that claim the same hardware.
func flagConflicts(tx *store.Tx, hosts []*api.Host, host *api.Host) {
	for _, other := range hosts {
		missing := slices.Contains(host.Conflicts, other.ID) && !slices.Contains(other.Conflicts, host.ID)
		if !missing || len(other.Conflicts) >= maxConflicts {
			continue
		}
		other = store.Hosts().Get(tx, other.ID)
		if other == nil {
			continue // just evicted
		}
		other.Conflicts = append(other.Conflicts, host.ID)
		store.Hosts().Put(tx, other)
		tx.AuditEnrollment(
			store.Actor{Name: "manager/trust"},
			"flag rival", // frozen: audit action
			"host/"+other.ID,
			"host "+host.ID+" claims the same hardware with another key",
		)
	}
}

// shorten reports whether a machine's facts are small enough to store. If necessary, it drops the largest parts of the
// inventory, which the machine reports again when it joins.
func shorten(facts any, hardware *api.Inventory) bool {
	if size(facts) <= enrollmentLimit {
		return true
	}
	hardware.PCI = nil
	for i := range hardware.Disks {
		hardware.Disks[i].Names = nil
	}
	return size(facts) <= enrollmentLimit
}

func size(facts any) int {
	b, err := json.Marshal(facts)
	if err != nil {
		return 0 // it was decoded from JSON
	}
	return len(b)
}

// record finds or creates the host's record, according to the decision of admit.
func (m *Manager) record(tx *store.Tx, decision admission, c claim) *api.Host {
	actor := store.Actor{Name: "enrolling/" + c.key.Hex()[:16]}
	if decision.host == "" {
		id := uuid.NewString()
		tx.Audit(actor, "discover host", "host/"+id, "key "+trust.Show(c.key))
		return &api.Host{
			Schema: 1, ID: id, Name: "new-" + id[:8], Phase: api.Discovered,
			HostAdmission: api.HostAdmission{Fingerprint: c.key, FirstSeen: tx.Now()},
			HostStatus: api.HostStatus{
				Administrative: api.Locked, Operational: api.Disabled, Availability: api.Online,
				Reason: "waiting for approval",
			},
		}
	}
	h := store.Hosts().Get(tx, decision.host)
	if decision.reset {
		tx.Audit(actor, "rediscover host", "host/"+h.ID, "key is now "+trust.Show(c.key))
		h.SetReason("", "waiting for approval")
		h.Fingerprint = c.key
	}
	if h.Phase == api.Discovered && h.Availability == api.Offline {
		h.SetReason("", "waiting for approval")
	}
	if !h.InstallationFailed() { // it enrolls before each retry
		h.Availability = api.Online
	}
	return h
}

// describe copies the facts of an enrollment into the host's record.
func describe(h *api.Host, e *api.Enrollment, source string, now time.Time) {
	i := &e.Inventory
	i.Describe(h)
	h.UUID = api.UniqueUUID(i.System.UUID)
	h.BootMAC = strings.ToLower(e.BootMAC)
	h.Origin = e.Origin
	h.BootID = e.BootID
	h.SecureBoot = i.Firmware.SecureBoot
	h.Vitals = e.Vitals
	h.Addresses = []string{source}
	h.LastSeen = now
}

// checkEnrollment rejects an invalid enrollment before anything is stored.
func checkEnrollment(e *api.Enrollment, key images.Digest) error {
	public, err := certificate.RequestedKey(e.Request)
	if err != nil {
		return api.Invalid.Errorf("cannot enroll: certificate request: %v", err)
	}
	switch {
	case e.Schema != 1:
		return api.Invalid.Errorf("cannot enroll: unknown schema %d", e.Schema)
	case trust.Fingerprint(public) != key:
		return api.Denied.Errorf("cannot enroll: the certificate request is not for the key of the connection")
	case len(e.Nonce) != 64 || strings.Trim(e.Nonce, "0123456789abcdef") != "":
		return api.Invalid.Errorf("cannot enroll: the nonce is not 32 bytes in hexadecimal")
	case len(e.Inventory.MACs()) == 0:
		return api.Invalid.Errorf("cannot enroll: the machine reports no network interface")
	case len(e.Inventory.NICs) > 512 || len(e.Inventory.Disks) > 4096 || len(e.Inventory.PCI) > 8192:
		return api.Invalid.Errorf("cannot enroll: the inventory is larger than any machine")
	}
	if e.Authority != "" {
		if _, err := certificate.RequestedKey(e.Authority); err != nil {
			return api.Invalid.Errorf("cannot enroll: request for an authority: %v", err)
		}
	}
	if len(e.Proof) > 0 {
		request := api.AuthorityRequest{Node: e.Request, Request: e.Authority, Proof: e.Proof}
		if _, err := trust.CheckAuthorityRequest(&request, key); err != nil {
			return api.Invalid.Errorf("cannot enroll: request for an authority: %v", err)
		}
	}
	return nil
}
