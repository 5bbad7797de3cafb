package bmc

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"roost/appliance/api"
	"roost/appliance/store"
)

// Register tests the access to a host's BMC, pins its certificate and stores it. If access is empty, the host creates
// an account in band. After a failure, an earlier registration remains.
func (m *Manager) Register(ctx context.Context, by store.Actor, ref string, access *api.BMCAccess) (*api.BMC, error) {
	t, err := m.find(ctx, ref)
	if err != nil {
		return nil, err
	}
	h := t.host
	prefix := "cannot register the BMC of host " + t.host.Name
	inBand := *access == api.BMCAccess{}
	if inBand {
		access, err = m.requestAccount(ctx, by, h)
		if err != nil {
			return nil, api.Conflict.Errorf("%s: %s; give --address, --user and --password-file", prefix, describe(err))
		}
	}
	addresses, err := endpoints(access.Address)
	if access.User == "" || access.Password == "" || api.Sanitize(access.User, 100) != access.User {
		err = errors.New("want an address, a printable user name and a password")
	}
	if err != nil {
		return nil, api.Invalid.Errorf("%s: %v", prefix, err)
	}
	power, err := m.negotiate(ctx, t, addresses, access)
	if err != nil {
		return nil, api.Conflict.Errorf("%s: %v; %s", prefix, err, remedy(err, inBand))
	}
	err = m.update(ctx, func(tx *store.Tx) error {
		b := *t.bmc
		if old := Of(tx, h.ID); wasCut(old, h) {
			b.OffBy = old.OffBy
			b.OffBoot = old.OffBoot
		}
		b.ID = tx.NextID()
		save(tx, h, observe(b, h, power, nil, tx.Now()))
		passwords().PutAs(tx, h.ID, &secret{access.Password})
		tx.Audit(by, "register BMC", "host/"+h.ID,
			strings.TrimSpace(fmt.Sprintf("name %s, user %s at %s %s", h.Name, b.User, b.Address, b.Certificate)))
		return nil
	})
	if err == nil {
		err = m.poll(ctx, h.ID, false)
	}
	if err != nil {
		return nil, err
	}
	return m.Show(ctx, h.ID)
}

// remedy returns the next step after a failed registration.
func remedy(err error, inBand bool) string {
	if inBand && stateOf(err) == api.BMCDenied {
		return "some BMCs, such as iDRAC 9, give no Redfish role to a user that was created in band: give the user " +
			accountName + " the role Operator in the BMC and repeat the command, or give --address, --user and " +
			"--password-file"
	}
	return "check the address and the account"
}

// negotiate sets t.bmc to the first of the addresses that works. Its error has the state of the first address.
func (m *Manager) negotiate(ctx context.Context, t *target, addresses []string, a *api.BMCAccess) (api.Power, error) {
	var problems []string
	var state api.State
	for _, address := range addresses {
		t.bmc = &api.BMC{Host: t.host.ID, Address: address, User: a.User}
		t.password = a.Password
		d, power, err := m.probe(ctx, t)
		if err == nil {
			d.close()
			return power, nil
		}
		state = cmp.Or(state, stateOf(err))
		problems = append(problems, address+": "+describe(err))
		if stateOf(err) == api.BMCWrongMachine {
			break
		}
	}
	return "", &stateError{state, strings.Join(problems, "; ")}
}

// Hostnames returns the name or IP address of each registered BMC.
func (m *Manager) Hostnames(tx *store.Tx) (names []string) {
	for _, b := range records().Scan(tx) {
		if u, err := url.Parse(b.Address); err == nil && u.Hostname() != "" {
			names = append(names, u.Hostname())
		}
	}
	return names
}

// Show returns the record of a host's BMC.
func (m *Manager) Show(ctx context.Context, ref string) (b *api.BMC, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, ref)
		if err != nil {
			return err
		}
		b = records().Get(tx, h.ID)
		if b == nil {
			return api.NotFound.Errorf("cannot find the BMC of host %s: %s", h.Name, unregistered(h))
		}
		return nil
	})
	return b, err
}

// Check polls a host's BMC now, even if it has just refused the password.
func (m *Manager) Check(ctx context.Context, by store.Actor, ref string) (*api.BMC, error) {
	b, err := m.Show(ctx, ref)
	if err == nil {
		err = m.update(ctx, func(tx *store.Tx) error {
			tx.Audit(by, "check BMC", "host/"+b.Host, b.Address)
			return nil
		})
	}
	if err == nil {
		err = m.poll(ctx, b.Host, true)
	}
	if err != nil {
		return nil, err
	}
	return m.Show(ctx, b.Host)
}

// Remove deletes the record and the password of a host's BMC. The account remains in the BMC.
func (m *Manager) Remove(ctx context.Context, by store.Actor, ref string) (*api.BMC, error) {
	b, err := m.Show(ctx, ref)
	if err != nil {
		return nil, err
	}
	defer m.setSensors(b.Host, nil)
	return b, m.update(ctx, func(tx *store.Tx) error {
		remove(tx, b.Host)
		tx.Audit(by, "remove BMC", "host/"+b.Host, b.Address)
		return nil
	})
}

// RemoveAll removes the BMCs of all hosts.
func RemoveAll(tx *store.Tx) {
	for _, host := range records().IDs(tx) {
		remove(tx, host)
	}
}

func remove(tx *store.Tx, host string) {
	records().Delete(tx, host)
	passwords().Delete(tx, host)
	logs().Delete(tx, host)
	for _, source := range []string{accessSource, readingSource, sensorSource} {
		tx.Reconcile(source, "host/"+host, nil)
	}
}

// Transfer passes the BMC of a host to the host that replaces it on the same machine.
func Transfer(tx *store.Tx, from, to string) {
	b := records().Get(tx, from)
	password := passwords().Get(tx, from)
	if b == nil || password == nil || records().Get(tx, to) != nil {
		return
	}
	remove(tx, from)
	b.Host = to
	records().PutAs(tx, to, b)
	passwords().PutAs(tx, to, password)
}

func (m *Manager) update(ctx context.Context, f func(*store.Tx) error) error {
	_, err := m.config.Store.Update(ctx, f)
	return err
}
