package config

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/spec"
)

// Network is the network of the running machine; [Kernel] implements it.
type Network interface {
	NICs() ([]NIC, error)
	SetMTU(nic NIC, mtu int) error
	// Peers returns a TCP endpoint for each address of the other hosts that are online. It adds
	// each gateway that answers, with port 0.
	Peers(ctx context.Context) []netip.AddrPort
	// Probe fails if another machine has one of the addresses. It tests only those in subnets that the host is in.
	Probe(ctx context.Context, addresses []netip.Addr) error
	// Verify checks that the network of next, which replaced that of previous, carries the site's traffic.
	Verify(ctx context.Context, previous, next *spec.Config, peers []netip.AddrPort) error
}

// NIC is a wired network interface.
type NIC struct {
	Index   int
	Name    string
	MAC     string // permanent MAC address
	MTU     int
	Carrier bool
	Port    bool           // the NIC is a port of a bridge or bond
	Site    []netip.Prefix // its subnets that contain a controller
}

// nics returns the host's NICs, or nil if they are unknown.
func (a *Agent) nics() []NIC {
	if a.Network == nil {
		return nil
	}
	nics, err := a.Network.NICs()
	if err != nil {
		a.Log.Warn("cannot list network interfaces", "error", err)
	}
	return nics
}

// systemd-networkd leaves the MTU as it is when a file no longer sets one, and an explicit 1500 in every file would
// override what drivers and hypervisors choose. So the agent records the original MTU of each NIC, and restores it.
const mtuFile = "config.mtu.json" // the original MTUs of NICs whose MTU is configured, by MAC address

// byMAC returns a configuration whose interfaces are the NICs that c names. c may be nil.
func (a *Agent) byMAC(c *spec.Config) *spec.Config {
	if c == nil || c.Network == nil {
		return c
	}
	return &spec.Config{Interfaces: a.machine().ByMAC(c, false)}
}

func configuredMTU(c *spec.Config, nic NIC) int {
	if i := interfaceOf(c, nic.MAC); i != nil {
		return i.MTU
	}
	return 0
}

// recordMTUs stores and returns the original MTU of each NIC whose MTU is configured in before or next. before may be
// nil.
func (a *Agent) recordMTUs(before, next *spec.Config, nics []NIC) (map[string]int, error) {
	var stored map[string]int
	if b, err := a.State.Read(mtuFile); err != nil || json.Unmarshal(b, &stored) != nil {
		stored = nil
	}
	original := map[string]int{}
	maps.Copy(original, stored)
	for _, nic := range nics {
		switch {
		case original[nic.MAC] != 0:
		case before != nil && nic.MTU != 0 && configuredMTU(before, nic) == nic.MTU:
			original[nic.MAC] = spec.EthernetMTU // it was set at installation, or by an earlier release
		case configuredMTU(next, nic) != 0:
			original[nic.MAC] = nic.MTU
		}
	}
	if maps.Equal(original, stored) {
		return original, nil
	}
	return original, a.save(mtuFile, original)
}

// restoreMTUs restores the original MTU of the NICs for which c sets none.
func (a *Agent) restoreMTUs(original map[string]int, c *spec.Config, nics []NIC) error {
	var errs []error
	recorded := len(original)
	for _, nic := range nics {
		if mtu := original[nic.MAC]; mtu != 0 && configuredMTU(c, nic) == 0 {
			if err := a.Network.SetMTU(nic, mtu); err != nil {
				errs = append(errs, fmt.Errorf("cannot restore MTU %d of interface %s: %w", mtu, nic.MAC, err))
				continue
			}
			delete(original, nic.MAC)
		}
	}
	if len(original) != recorded {
		errs = append(errs, a.save(mtuFile, original))
	}
	return errors.Join(errs...)
}

// fallbackDelay is how long the site must be unreachable before a host with a missing NIC uses its other ones. Drivers
// take some seconds to detect their NICs at boot.
const fallbackDelay = 30 * time.Second

// reviewNICs raises an alarm for each configured NIC that is missing, and starts, adjusts or ends the fallback.
func (a *Agent) reviewNICs(ctx context.Context) {
	if a.applied.Network != nil {
		machine := a.machine()
		refused := a.setDrivers(a.applied, machine)
		if err := a.authenticate(ctx, a.applied, machine); err != nil {
			for nic := range authenticated(a.applied, machine) {
				refused[nic] = append(refused[nic], err.Error())
			}
		}
		a.Reconcile("interfaces", append(linkAlarms(a.Host, a.applied, machine, refused),
			certificateAlarms(a.Host, a.applied, machine)...))
		return
	}
	nics := a.nics()
	if len(nics) == 0 {
		return
	}
	unreachable := min(time.Since(a.appliedAt), time.Since(a.lastResponse)) >= fallbackDelay
	wanted := withFallback(a.applied, nics)
	if (unreachable || wanted == nil) && !reflect.DeepEqual(wanted, a.fallback) {
		a.Log.Warn("the network interfaces have changed", "fallback", wanted != nil)
		a.fallback = wanted
		if err := a.apply(ctx, a.applied); err != nil {
			a.setError(err)
		}
	}
	var conditions []api.Condition
	for _, i := range missing(a.applied, nics) {
		conditions = append(conditions, a.missingAlarm(canonicalMAC(i.MAC), nics))
	}
	a.Reconcile("interfaces", conditions)
}

func (a *Agent) missingAlarm(mac string, nics []NIC) api.Condition {
	kind, _ := catalogue.Of(a.applied.Alarms, "interface-missing")
	text := fmt.Sprintf("%s: interface %s of its configuration is missing", a.applied.Hostname, mac)
	for _, nic := range unusedNICs(a.applied, nics) {
		if a.fallback != nil && nic.Carrier {
			text += "; it uses " + nic.MAC + " instead"
		}
	}
	return api.Condition{
		Kind: kind.ID, Entity: "host/" + a.Host + "/link/" + mac, Severity: api.Severity(kind.Severity), Text: text,
		Next: "roost host config " + a.applied.Hostname + " --edit",
	}
}

// missing returns the interfaces of a configuration that the machine does not have.
func missing(c *spec.Config, nics []NIC) []spec.Interface {
	return slices.DeleteFunc(slices.Clone(c.Interfaces), func(i spec.Interface) bool {
		return slices.ContainsFunc(nics, func(nic NIC) bool { return nic.MAC == canonicalMAC(i.MAC) })
	})
}

// unusedNICs returns the NICs that are free for a fallback. The host must not get an address on a VM network.
func unusedNICs(c *spec.Config, nics []NIC) []NIC {
	physical := map[string]bool{}
	if c.OpenStack != nil {
		for _, mac := range c.OpenStack.Physical {
			physical[canonicalMAC(mac)] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(nics), func(nic NIC) bool {
		return nic.Port || physical[nic.MAC] || physical[nic.Name] || interfaceOf(c, nic.MAC) != nil
	})
}

// onSiteNetwork reports whether a configured NIC is connected to a subnet of the controllers in which no missing
// interface has an address. The missing NICs are then not the reason that the site is unreachable.
func onSiteNetwork(c *spec.Config, nics []NIC, gone []spec.Interface) (connected bool) {
	for _, nic := range nics {
		if !nic.Carrier || interfaceOf(c, nic.MAC) == nil {
			continue
		}
		for _, subnet := range nic.Site {
			for _, i := range gone {
				if slices.ContainsFunc(i.Prefixes(), subnet.Overlaps) {
					return false
				}
			}
			connected = true
		}
	}
	return connected
}

// withFallback returns the configuration for a machine with a missing NIC, or nil if it needs none. Every unused NIC
// uses DHCP. If one NIC is missing and exactly one unused NIC has a carrier, that one also gets the static addresses:
// a controller needs its address, and may itself be the only DHCP server. Duplicate address detection is enabled,
// because the disk may be a clone of a running host.
func withFallback(c *spec.Config, nics []NIC) *spec.Config {
	gone := missing(c, nics)
	spares := unusedNICs(c, nics)
	if c.Network != nil || len(gone) == 0 || len(nics) == 0 || onSiteNetwork(c, nics, gone) {
		return nil
	}
	connected := slices.DeleteFunc(slices.Clone(spares), func(nic NIC) bool { return !nic.Carrier })
	out := *c
	out.Interfaces = slices.Clone(c.Interfaces)
	if len(gone) == 1 && len(connected) == 1 {
		i := interfaceOf(&out, gone[0].MAC)
		if out.Provisioning != "" && canonicalMAC(out.Provisioning) == canonicalMAC(i.MAC) {
			out.Provisioning = connected[0].MAC
		}
		i.MAC = connected[0].MAC
		i.DHCP = true
		i.Tentative = true
	}
	for _, nic := range spares {
		if interfaceOf(&out, nic.MAC) == nil {
			out.Interfaces = append(out.Interfaces, spec.Interface{MAC: nic.MAC, DHCP: true})
		}
	}
	return &out
}
