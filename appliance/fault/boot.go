package fault

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
)

// BootServer is how the boot server of the active controller stands.
type BootServer struct {
	Host     string               // id of the controller
	Trouble  error                // why new machines are not served; nil: they are, or are not to be
	Rivals   []Rival              // other DHCP servers, where the addresses are the site's own; nil: not looked for yet
	Free     map[string]int       // addresses that are left, by interface; nil: not known
	Repeated map[string]time.Time // when the fifth last boot of a machine began, by MAC address; nil: not known
	FromDisk map[string]time.Time // when an installed machine last tried to boot from the network, likewise
}

// Rival is a DHCP server that answers beside the site's own.
type Rival struct {
	Interface string
	Address   netip.Addr
}

const repeatTime = 30 * time.Minute // in which a machine boots five times

// boots finds what keeps new machines from the site.
func (f *findings) boots() {
	b := f.facts.Boots
	at := slices.IndexFunc(f.facts.Hosts, func(h *api.Host) bool { return h.ID == b.Host })
	if at < 0 {
		return
	}
	name, entity := f.facts.Hosts[at].Name, "host/"+b.Host
	fill := names{"HOST": name}
	f.knows(fromBoots, "boot-server-down")
	if b.Trouble != nil {
		f.add(fromBoots, "boot-server-down", entity, fill, name+": "+b.Trouble.Error())
	}
	if b.Free != nil {
		f.knows(fromLeases, "boot-addresses-short")
	}
	for nic, free := range b.Free {
		f.measure(fromLeases, "boot-addresses-short", entity+"/link/"+nic, fill, float64(free),
			fmt.Sprintf("%s: %d addresses are left for new machines on %s", name, free, nic))
	}
	if b.Rivals != nil {
		f.knows(fromRivals, "boot-rival")
	}
	for _, r := range b.Rivals {
		f.add(fromRivals, "boot-rival", entity+"/link/"+r.Interface, fill,
			fmt.Sprintf("%s: the DHCP server %s answers on %s, too", name, r.Address, r.Interface))
	}
	f.repeated()
	f.refusedBoots()
}

// refusedBoots finds hosts that tried to boot from the network and did not return, as after a disk was replaced.
func (f *findings) refusedBoots() {
	if f.facts.Boots.FromDisk == nil {
		return
	}
	f.knows(fromMachines, "boot-refused")
	for _, h := range f.facts.Hosts {
		if h.Phase != api.InService || h.Availability != api.Offline {
			continue
		}
		tried := func(mac string) bool { return f.facts.Boots.FromDisk[mac].After(h.LastSeen) }
		if i := slices.IndexFunc(h.MACs, tried); i >= 0 {
			f.add(fromMachines, "boot-refused", "machine/"+h.MACs[i], names{"HOST": h.Name},
				h.Name+" tried to boot from the network and has not reported since; if its disk was replaced, "+
					"run roost host forget "+h.Name)
		}
	}
}

// repeated finds machines that start from the network again and again, and never become known to the site.
func (f *findings) repeated() {
	if f.facts.Boots.Repeated == nil {
		return
	}
	f.knows(fromMachines, "boot-repeated")
	for mac, since := range f.facts.Boots.Repeated {
		known := slices.ContainsFunc(f.facts.Hosts, func(h *api.Host) bool { return slices.Contains(h.MACs, mac) })
		if !known && f.facts.Time.Sub(since) <= repeatTime {
			f.add(fromMachines, "boot-repeated", "machine/"+mac, nil,
				"the machine "+mac+" started from the network five times within half an hour, and never reported")
		}
	}
}
