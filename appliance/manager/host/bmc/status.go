package bmc

import (
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/store"
)

// Sources of alarms.
const (
	accessSource  = "bmc"
	readingSource = "bmc-reading"
	sensorSource  = "bmc-sensors"
)

// heartbeatSlack is how long after a power-off a heartbeat may still be recorded.
const heartbeatSlack = time.Minute

// observe returns the record after a check that found a power state, or failed.
func observe(b api.BMC, h *api.Host, power api.Power, err error, now time.Time) api.BMC {
	b.Refusals++
	if stateOf(err) != api.BMCDenied {
		b.Refusals = 0
	}
	if b.State == api.BMCInconsistent && power != api.PowerOn { // the death of its host does not make it reliable
		b.Checked = now
		return b
	}
	b.State = stateOf(err)
	b.Problem = describe(err)
	b.Power = power
	b.Checked = now
	switch {
	case power == api.PowerOn:
		b.OffSince = time.Time{}
		b.OffBoot = ""
		b.OffBy = ""
	case power != api.PowerOff:
	case b.OffBoot != h.BootID:
		b.OffSince = now
		b.OffBoot = h.BootID
		b.OffBy = ""
	case b.OffSince.IsZero():
		b.OffSince = now
	case h.Availability != api.Offline && h.LastSeen.Sub(b.OffSince) > heartbeatSlack && !h.LastSeen.After(now):
		b.State = api.BMCInconsistent
		b.Problem = "the BMC reports the host as off, but the host is running"
	}
	return b
}

// save writes a record and its alarms.
func save(tx *store.Tx, h *api.Host, b api.BMC) {
	records().PutAs(tx, h.ID, &b)
	var conditions []api.Condition
	if b.State == api.BMCUnreachable || b.State == api.BMCDenied && b.Refusals < maxRefusals {
		conditions = append(conditions, condition("bmc-unreachable", h, "", b.Problem))
	} else if !b.Usable() {
		conditions = append(conditions, condition("bmc-untrusted", h, "", b.Problem))
	}
	if b.Failure != "" {
		conditions = append(conditions, condition("bmc-refused", h, "", b.Failure))
	}
	tx.Reconcile(accessSource, "host/"+h.ID, conditions)
}

// condition returns a condition of a host, or of its part such as /fan/NAME.
func condition(kind string, h *api.Host, part, text string) api.Condition {
	k, _ := catalogue.Get(kind) // a test raises each kind
	c := api.Condition{
		Kind: kind, Entity: "host/" + h.ID + part, Severity: api.Severity(k.Severity), Text: h.Name + ": " + text,
	}
	for _, step := range k.Remedy {
		if c.Next == "" {
			c.Next = step.Fill(map[string]string{"HOST": h.Name})
		}
	}
	return c
}

// current returns the target's records, or nil if the host was removed or its BMC registered again meanwhile.
func (t *target) current(tx *store.Tx) (*api.Host, *api.BMC) {
	h := store.Hosts().Peek(tx, t.host.ID)
	b := records().Get(tx, t.host.ID)
	if h == nil || b == nil || b.ID != t.bmc.ID {
		return nil, nil
	}
	return h, b
}
