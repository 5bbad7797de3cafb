package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/plan"
)

// Ceph encrypts a connection in the mode secure of msgr2. The client chooses the mode among those that the daemon
// accepts (src/auth/AuthRegistry.cc), and every daemon accepts secure by default. Clients can therefore insist on it at
// once. They read that from the monitors' configuration database before they reach an OSD, which covers every program
// that uses Ceph's libraries, also outside the site and on a host with an earlier release.
//
// The daemons refuse the mode crc and msgr1 only when that cuts nobody off. A client of msgr2 moves to secure when it
// reconnects, but a kernel client of msgr1 cannot. The requirement is never withdrawn: it is in the same database, and
// a host with release 0.4 that joins later works with it, because rbd reads its default options there, and mount.ceph
// accepts secure.
//
// The monitors keep their port of msgr1, through which no data passes. Clients whose mon_host has only that port use it
// to fetch the monitor map, and no session shows them. Nothing is restarted, so a daemon closes its own port of msgr1
// at its next start.

// encryptionEnforcer makes the daemons refuse unencrypted connections.
type encryptionEnforcer struct {
	*Term
	observed *observations
}

const (
	// The sessions are read at this interval while the requirement is due, and otherwise only the options.
	sessionInterval = 2 * time.Minute
	optionInterval  = time.Hour
	// quietTime is how long no session may use msgr1. A client has none while it looks for another monitor.
	quietTime = 10 * time.Minute

	maxNamedClients = 8
)

// encryptionOptions returns the options with which daemons and clients encrypt the connections that they open.
func encryptionOptions() map[string]string {
	return map[string]string{
		"ms_client_mode":  "secure",
		"ms_cluster_mode": "secure",
	}
}

// requirementOptions returns the options with which daemons refuse other connections. The default for rbd device map
// belongs here, because a kernel before Linux 5.11 rejects it.
func requirementOptions() map[string]string {
	return map[string]string{
		"ms_bind_msgr1":       "false",
		"ms_mon_service_mode": "secure",
		"ms_service_mode":     "secure",

		"rbd_default_map_options": "ms_mode=secure",
	}
}

// encryptionState is what the coordinator has last observed.
type encryptionState struct {
	checked    time.Time // zero before the first observation
	configured bool      // the database has all of [requirementOptions]
	overridden string    // one of them that an admin has overridden, as SECTION/NAME
	clients    []string  // clients that use msgr1
	quietSince time.Time // time since which there is no such client
	status     api.CephEncryption
}

// passEncryption requires encryption once that cuts off no client, and updates the report.
func (e *encryptionEnforcer) passEncryption(ctx context.Context) (err error) {
	c := e.Cache.Last()
	if c == nil || c.IsUnused() { // see [desiredOptions]
		return nil
	}
	var state encryptionState
	e.observed.update(func() { state = e.observed.encryption })
	interval := sessionInterval
	if !watchesSessions(e.Plan, c, state) {
		interval = optionInterval
		state.clients = nil
		state.quietSince = time.Time{}
	}
	if state.checked.IsZero() || e.Now().Sub(state.checked).Abs() >= interval {
		state, err = e.reconcileEncryption(ctx, c, state)
		if err != nil {
			state.quietSince = time.Time{}
		}
	}
	if !state.checked.IsZero() {
		state.status = encryptionStatus(e.Plan, c, state)
	}
	e.observed.update(func() { e.observed.encryption = state })
	return err
}

// watchesSessions reports whether a client that uses msgr1 holds the requirement back, or will be cut off by it.
func watchesSessions(p plan.Plan, c *client.Status, state encryptionState) bool {
	if state.configured {
		return len(c.LegacyHosts()) > 0
	}
	return p.Placement.CephSecure
}

// reconcileEncryption reads the options and the sessions, and sets [requirementOptions] if they are due.
func (e *encryptionEnforcer) reconcileEncryption(
	ctx context.Context, c *client.Status, state encryptionState,
) (encryptionState, error) {
	dump, err := e.Client.Options(ctx)
	if err != nil {
		return state, err
	}
	missing := withoutStored(requirementOptions(), dump)
	state.checked = e.Now()
	state.configured = len(missing) == 0
	state.overridden = findOverride(requirementOptions(), dump)
	if !watchesSessions(e.Plan, c, state) {
		return state, nil
	}
	clients, err := e.legacyClients(ctx, c)
	if err != nil {
		return state, err
	}
	state.clients = clients
	switch {
	case len(clients) > 0:
		state.quietSince = time.Time{}
	case state.quietSince.IsZero():
		state.quietSince = e.Now()
	case !state.configured && e.Now().Sub(state.quietSince) >= quietTime:
		err = e.storeOptions(ctx, missing)
		state.configured = err == nil
	}
	return state, err
}

// findOverride returns SECTION/NAME of an option that has another value for some daemons, or "".
func findOverride(desired map[string]string, dump []client.Option) string {
	for _, o := range dump {
		if value, ours := desired[o.Name]; ours && !o.IsGlobal() && o.Value != value {
			return o.Section + "/" + o.Name
		}
	}
	return ""
}

// legacyClients returns the users and addresses of the sessions that use msgr1, sorted.
func (e *encryptionEnforcer) legacyClients(ctx context.Context, c *client.Status) (clients []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*client.RequestTimeout)
	defer cancel()
	for _, monitor := range c.Quorum {
		sessions, err := e.Client.Sessions(ctx, monitor)
		if err != nil {
			return nil, err
		}
		for _, s := range sessions {
			// A session without a user is the monitor's own, or has not authenticated.
			if address, _ := client.ParseAddress(s.Socket.Address); s.Socket.IsLegacy() && s.User != "" {
				clients = append(clients, fmt.Sprintf("%s at %s", s.User, address))
			}
		}
	}
	slices.Sort(clients)
	return slices.Compact(clients), nil
}

func encryptionStatus(p plan.Plan, c *client.Status, state encryptionState) api.CephEncryption {
	var reason string
	switch hosts := c.LegacyHosts(); {
	case state.overridden != "":
		reason = "an admin has set " + state.overridden + " with ceph config"
	case len(state.clients) > 0:
		reason = describeClients(state.clients)
	case state.configured && len(hosts) > 0:
		reason = "the OSDs on " + strings.Join(hosts, ", ") + " accept msgr1 until their next restart"
	case state.configured:
		return api.CephEncryption{Required: true}
	case p.Placement.CephSecure:
		reason = "it is checking that no client uses msgr1"
	default:
		reason = "a host has Roost 0.4 or earlier in a slot"
	}
	return api.CephEncryption{Reason: reason}
}

func describeClients(clients []string) string {
	text := "msgr1 is in use by " + strings.Join(clients[:min(len(clients), maxNamedClients)], ", ")
	if len(clients) > maxNamedClients {
		text += fmt.Sprintf(" and %d more", len(clients)-maxNamedClients)
	}
	return text
}

// AddFaults adds the clients whose traffic is not encrypted.
func (co *Coordinator) AddFaults(f *component.Faults) {
	var clients []string
	co.observed.update(func() { clients = co.observed.encryption.clients })
	if len(clients) > 0 {
		f.Add("ceph-client-unencrypted", "ceph", nil, describeClients(clients))
	}
}
