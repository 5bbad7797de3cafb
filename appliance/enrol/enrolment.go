package enrol

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"roost/appliance/api"
	"roost/appliance/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// enrolmentLimit is how many bytes the site stores of a machine that is not approved, beside at most as many in the
// host's record. With all places taken, half of the store stays free.
const enrolmentLimit = 128 << 10

// Enrol records a machine that proved possession of key. Enrolling again only updates its facts.
func (m *Manager) Enrol(ctx context.Context, key images.Digest, source string, e *api.Enrolment) (*api.Host, error) {
	now := m.config.Now()
	if !m.allow(source, now) {
		return nil, api.Busy.Errorf("cannot enrol: too many requests from %s; try again in a few seconds", source)
	}
	if err := checkEnrolment(e, key); err != nil {
		return nil, err
	}
	if !shorten(e, &e.Inventory) {
		return nil, api.Invalid.Errorf("cannot enrol: the enrolment is larger than %d bytes", enrolmentLimit)
	}
	inventory := e.Inventory
	c := claimOf(key, &inventory)
	var evicted string
	var host *api.Host
	var installed bool // by its former record: only a person may approve it again
	_, err := m.config.Store.Update(ctx, func(tx *store.Tx) error {
		hosts := store.Hosts().Scan(tx)
		installed = slices.ContainsFunc(hosts, func(h *api.Host) bool {
			return (h.Phase == api.Installed || h.Phase == api.InService) && same(c, h)
		})
		decision, err := admit(c, source, hosts, m.liveIn(hosts, tx.Now()), m.config.Limits)
		if err != nil {
			return err
		}
		evicted = decision.evicts
		evict(tx, evicted)
		host = m.record(tx, decision, c)
		describe(host, e, source, tx.Now())
		host.Rivals = decision.rivals
		store.Hosts().Put(tx, host)
		flagRivals(tx, hosts, host)
		stripped := *e
		stripped.Inventory = api.Inventory{}
		enrolments().PutAs(tx, host.ID, &stripped)
		store.Inventories().PutAs(tx, host.ID, &inventory)
		return nil
	})
	if err != nil {
		return nil, err
	}
	m.Heard(host.ID)
	if evicted != "" {
		m.wakeAll() // it may wait for its grant
	}
	if installed {
		return host, nil
	}
	return host, m.approveAutomatically(ctx, host, &inventory)
}

// evict removes a machine that waits, if there is one to remove.
func evict(tx *store.Tx, host string) {
	if host == "" {
		return
	}
	remove(tx, host)
	tx.AuditEnrolment(
		store.Actor{Name: "manager/trust"}, "expire host", "host/"+host, "gave its place to another machine that waits",
	)
}

// flagRivals adds host to the rivals of the machines that claim the same hardware.
func flagRivals(tx *store.Tx, hosts []*api.Host, host *api.Host) {
	for _, rival := range hosts {
		missing := slices.Contains(host.Rivals, rival.ID) && !slices.Contains(rival.Rivals, host.ID)
		if !missing || len(rival.Rivals) >= mostRivals {
			continue
		}
		if rival = store.Hosts().Get(tx, rival.ID); rival == nil {
			continue // evicted for this one
		}
		rival.Rivals = append(rival.Rivals, host.ID)
		store.Hosts().Put(tx, rival)
		tx.AuditEnrolment(
			store.Actor{Name: "manager/trust"},
			"flag rival",
			"host/"+rival.ID,
			"host "+host.ID+" claims the same hardware with another key",
		)
	}
}

// shorten reports whether what a machine says of itself may be stored. If it is too long, the largest part of the
// hardware is left out; the machine reports it again when it joins.
func shorten(facts any, hardware *api.Inventory) bool {
	if size(facts) <= enrolmentLimit {
		return true
	}
	hardware.PCI = nil
	for i := range hardware.Disks {
		hardware.Disks[i].Names = nil
	}
	return size(facts) <= enrolmentLimit
}

func size(facts any) int {
	b, err := json.Marshal(facts)
	if err != nil {
		return 0 // it came as JSON
	}
	return len(b)
}

// record finds or creates the host's record, as admit decided.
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
				Reason: "waits for approval",
			},
		}
	}
	h := store.Hosts().Get(tx, decision.host)
	if decision.reset {
		tx.Audit(actor, "rediscover host", "host/"+h.ID, "key is now "+trust.Show(c.key))
		h.Reason, h.Fingerprint = "waits for approval", c.key
	}
	if h.Phase == api.Discovered && h.Availability == api.Offline {
		h.Reason = "waits for approval"
	}
	h.Availability = api.Online
	return h
}

// describe copies the facts of an enrolment into the host's record.
func describe(h *api.Host, e *api.Enrolment, source string, now time.Time) {
	i := &e.Inventory
	i.Describe(h)
	h.UUID, h.BootMAC = properUUID(i.System.UUID), strings.ToLower(e.BootMAC)
	h.Origin, h.BootID, h.SecureBoot = e.Origin, e.BootID, i.Firmware.SecureBoot
	h.Vitals = e.Vitals
	h.Addresses = []string{source}
	h.LastSeen = now
}

// checkEnrolment refuses an invalid enrolment before anything is stored.
func checkEnrolment(e *api.Enrolment, key images.Digest) error {
	public, err := certificate.RequestedKey(e.Request)
	if err != nil {
		return api.Invalid.Errorf("cannot enrol: certificate request: %v", err)
	}
	switch {
	case e.Schema != 1:
		return api.Invalid.Errorf("cannot enrol: unknown schema %d", e.Schema)
	case trust.Fingerprint(public) != key:
		return api.Denied.Errorf("cannot enrol: the certificate request is not for the key of the connection")
	case len(e.Nonce) != 64 || strings.Trim(e.Nonce, "0123456789abcdef") != "":
		return api.Invalid.Errorf("cannot enrol: the nonce is not 32 bytes in hexadecimal")
	case len(e.Inventory.MACs()) == 0:
		return api.Invalid.Errorf("cannot enrol: the machine reports no network interface")
	case len(e.Inventory.NICs) > 512 || len(e.Inventory.Disks) > 4096 || len(e.Inventory.PCI) > 8192:
		return api.Invalid.Errorf("cannot enrol: the inventory is larger than any machine")
	}
	if e.Authority != "" {
		if _, err := certificate.RequestedKey(e.Authority); err != nil {
			return api.Invalid.Errorf("cannot enrol: request for an authority: %v", err)
		}
	}
	if len(e.Proof) > 0 {
		request := api.AuthorityRequest{Node: e.Request, Request: e.Authority, Proof: e.Proof}
		if _, err := trust.CheckAuthorityRequest(&request, key); err != nil {
			return api.Invalid.Errorf("cannot enrol: request for an authority: %v", err)
		}
	}
	return nil
}
