package config

import (
	"context"
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/test/scenario"
)

// machine is a [Network] whose switch allows frames of 1500 bytes. Like systemd-networkd, it changes an MTU only if a
// configuration sets one.
type machine struct {
	t      *testing.T
	state  memory
	nics   []NIC
	has    *spec.Config
	alarms []api.Condition
	taken  func() bool // reports whether another machine answers probes; may be nil
	*Agent
}

func (m *machine) NICs() ([]NIC, error) { return append([]NIC(nil), m.nics...), nil }

func (m *machine) SetMTU(nic NIC, mtu int) error { m.nics[nic.Index].MTU = mtu; return nil }

func (m *machine) Peers(context.Context) []netip.AddrPort {
	return []netip.AddrPort{netip.MustParseAddrPort("10.0.0.9:22")}
}

func (m *machine) Probe(context.Context, []netip.Addr) error {
	if m.taken != nil && m.taken() {
		return errors.New("taken")
	}
	return nil
}

func (m *machine) Verify(_ context.Context, _, _ *spec.Config, peers []netip.AddrPort) error {
	if len(peers) == 1 && m.nics[0].MTU > 1500 {
		return errors.New("too large")
	}
	return nil
}

func (m *machine) start() {
	m.Agent = agent(m.state, func(_ context.Context, c *spec.Config) error {
		for n, nic := range m.nics {
			if mtu := configuredMTU(c, nic); mtu != 0 {
				m.nics[n].MTU = mtu
			}
		}
		m.has = c
		return c.Validate()
	})
	m.Network = m
	m.Reconcile = func(_ string, wrong []api.Condition) { m.alarms = wrong }
	m.Host = "id"
	m.Load()
}

// run lets the site answer for a while, or be silent.
func (m *machine) run(d time.Duration, answers bool) {
	for range d / (5 * time.Second) {
		time.Sleep(5 * time.Second)
		if answers {
			m.lastResponse = time.Now()
		}
		m.Review(m.t.Context())
	}
}

// TestWrongMTU rolls back an MTU although the site still answers over a connection from before the change.
func TestWrongMTU(t *testing.T) {
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := &machine{t: t, state: memory{}, nics: []NIC{{MAC: "52:54:00:00:00:01", MTU: 1450}}}
			m.start()
			order := func(revision int64, mtu int) {
				c := &spec.Config{Revision: revision, Hostname: "w", Interfaces: static(1, "10.0.0.2/24")}
				c.Interfaces[0].MTU = mtu
				m.order(t, c)
			}
			order(1, 0)
			order(2, 9000)
			m.run(time.Minute, true)
			if restart {
				m.start()
			}
			m.run(4*time.Minute, true)
			m.start()
			if m.revision != 1 || m.nics[0].MTU != 1450 || m.lastErr == nil ||
				!strings.Contains(m.lastErr.Error(), "configuration 2 was rolled back: too large") {
				t.Errorf("revision %d, MTU %d, reason %v", m.revision, m.nics[0].MTU, m.lastErr)
			}
			order(3, 1400)
			m.run(time.Minute, true)
			if m.trial != nil || m.nics[0].MTU != 1400 {
				t.Errorf("an MTU that works is %d, on trial: %v", m.nics[0].MTU, m.trial)
			}
			order(4, 0)
			if m.nics[0].MTU != 1450 {
				t.Errorf("without mtu it is %d", m.nics[0].MTU)
			}
		})
	}
}

// TestRollbackOfProvisioning returns to the former NIC with the settings that name it.
func TestRollbackOfProvisioning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, state: memory{}, nics: []NIC{{MAC: "52:54:00:00:00:01"}, {MAC: "52:54:00:00:00:02"}}}
		m.start()
		for n := range 2 {
			c := &spec.Config{Revision: int64(n + 1), Hostname: "c", Interfaces: static(n+1, "10.0.0.2/24")}
			c.Provisioning = c.Interfaces[0].MAC
			c.PXE = "proxy"
			m.order(t, c)
		}
		m.run(70*time.Second, false)
		if m.lastErr != nil || m.has.Provisioning != "52:54:00:00:00:01" {
			t.Errorf("it has %+v: %v", m.has, m.lastErr)
		}
	})
}

// TestMissingNIC falls back to the other NICs only while that is needed, and raises an alarm.
func TestMissingNIC(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := &machine{t: t, state: memory{}, nics: []NIC{
			{MAC: "52:54:00:00:00:07", Carrier: true}, {MAC: "52:54:00:00:00:08", Carrier: true},
		}}
		m.start()
		c := &spec.Config{Revision: 1, Hostname: "w", Interfaces: static(1, "10.0.0.2/24")}
		m.order(t, c)
		m.run(time.Minute, true)
		if m.has != c || len(m.alarms) != 1 || m.alarms[0].Entity != "host/id/link/52:54:00:00:00:01" {
			t.Fatalf("while the site answers it has %+v and alarms %+v", m.has, m.alarms)
		}
		scenario.SawAlarm(t, m.alarms[0].Kind)
		m.run(time.Minute, false)
		if i := m.has.Interfaces; len(i) != 3 || !i[1].DHCP || !i[2].DHCP || i[0].MAC != c.Interfaces[0].MAC {
			t.Errorf("with two candidates it has %+v", i)
		}
		m.nics[0].Carrier = false
		m.run(time.Minute, false)
		m.order(t, &spec.Config{
			Revision: 2, Hostname: "w", Interfaces: c.Interfaces,
			Shared: spec.Shared{NTP: servers("a")},
		})
		m.run(time.Minute, true)
		if i := m.has.Interfaces[0]; i.MAC != m.nics[1].MAC || len(i.Addresses) != 1 ||
			!strings.HasSuffix(m.alarms[0].Text, "it uses 52:54:00:00:00:08 instead") {
			t.Errorf("with one candidate it has %+v and alarms %+v", i, m.alarms)
		}
		c = &spec.Config{Revision: 3, Hostname: "w", Interfaces: static(8, "10.0.0.2/24")}
		m.order(t, c)
		m.run(time.Minute, true)
		if m.has != c || m.alarms != nil || m.trial != nil {
			t.Errorf("after the correction it has %+v and alarms %+v", m.has, m.alarms)
		}
	})
}

// TestNeedlessFallback leaves the other NICs alone while the site is down, unless the missing one may lead there.
func TestNeedlessFallback(t *testing.T) {
	for address, want := range map[string]bool{"10.9.0.2/24": false, "10.0.0.3/24": true} {
		synctest.Test(t, func(t *testing.T) {
			m := &machine{t: t, state: memory{}, nics: []NIC{
				{MAC: "52:54:00:00:00:01", Carrier: true, Site: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}},
				{MAC: "52:54:00:00:00:08", Carrier: true},
			}}
			m.start()
			c := &spec.Config{
				Revision: 1, Hostname: "w", Interfaces: append(static(1, "10.0.0.2/24"), static(2, address)...),
			}
			m.order(t, c)
			m.run(time.Minute, false)
			if (m.has != c) != want || len(m.alarms) != 1 {
				t.Errorf("without the NIC of %s it has %+v and alarms %+v", address, m.has.Interfaces, m.alarms)
			}
		})
	}
}

// TestFallbackSparesNICsInUse takes neither the NIC of a physical network of OpenStack nor the port of a bridge.
func TestFallbackSparesNICsInUse(t *testing.T) {
	c := &spec.Config{Hostname: "w", Interfaces: static(1, "10.0.0.2/24")}
	c.OpenStack = &spec.OpenStack{Physical: map[string]string{"public": "52:54:00:00:00:0A"}}
	got := withFallback(c, []NIC{
		{MAC: "52:54:00:00:00:0a", Carrier: true}, {MAC: "52:54:00:00:00:07", Carrier: true, Port: true},
		{MAC: "52:54:00:00:00:08", Carrier: true},
	})
	if i := got.Interfaces; got.Validate() != nil || len(i) != 1 || i[0].MAC != "52:54:00:00:00:08" {
		t.Errorf("%+v: %v", i, got.Validate())
	}
}

// TestOnlyStandInYields keeps a configured address when another machine claims it, also beside DHCP.
func TestOnlyStandInYields(t *testing.T) {
	c := &spec.Config{Interfaces: static(1, "10.0.0.2/24")}
	c.Interfaces[0].DHCP = true
	standIn := withFallback(c, []NIC{{MAC: "52:54:00:00:00:08", Carrier: true}})
	for c, want := range map[*spec.Config]bool{c: false, standIn: true} {
		if text := network(&c.Interfaces[0], nil); strings.Contains(text, "DuplicateAddressDetection") != want {
			t.Errorf("want detection of duplicates to be %v:\n%s", want, text)
		}
	}
}
