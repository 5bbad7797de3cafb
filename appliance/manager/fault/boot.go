package fault

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
)

// BootServer is the status of the active controller's boot server.
type BootServer struct {
	Host string // host ID of the controller
	Err  error  // why new machines are not served; nil if they are, or the server is disabled
	// other DHCP servers on networks where the site assigns addresses; nil if not checked yet
	Conflicts []DHCPConflict
	Free      map[string]int       // free addresses by interface; nil if unknown
	Repeated  map[string]time.Time // start of each machine's fifth most recent boot, by MAC address; nil if unknown
	// last network boot attempt of each installed machine, by MAC address; nil if unknown
	FromDisk map[string]time.Time
}

// DHCPConflict is another DHCP server that responds on a network that the site serves.
type DHCPConflict struct {
	Interface string
	Address   netip.Addr
}

const dhcpConflict = "boot-rival" // frozen: alarm kind

const bootLoopWindow = 30 * time.Minute // five network boots within this window are a boot loop

// boots reports conditions that prevent new machines from booting.
func (f *collector) boots() {
	b := f.facts.Boots
	at := slices.IndexFunc(f.facts.Hosts, func(h *api.Host) bool { return h.ID == b.Host })
	if at < 0 {
		return
	}
	name := f.facts.Hosts[at].Name
	entity := "host/" + b.Host
	fill := placeholders{"HOST": name}
	f.owns(fromBoots, "boot-server-down")
	if b.Err != nil {
		f.add(fromBoots, "boot-server-down", entity, fill, name+": "+b.Err.Error())
	}
	if b.Free != nil {
		f.owns(fromLeases, "boot-addresses-short")
	}
	for nic, free := range b.Free {
		f.measure(fromLeases, "boot-addresses-short", entity+"/link/"+nic, fill, float64(free),
			fmt.Sprintf("%s: %d addresses are left for new machines on %s", name, free, nic))
	}
	if b.Conflicts != nil {
		f.owns(fromDHCPConflicts, dhcpConflict)
	}
	for _, r := range b.Conflicts {
		f.add(fromDHCPConflicts, dhcpConflict, entity+"/link/"+r.Interface, fill,
			fmt.Sprintf("%s: another DHCP server, %s, responds on %s", name, r.Address, r.Interface))
	}
	f.bootLoops()
	f.refusedBoots()
}

// refusedBoots reports hosts that tried a network boot and have not reported since, for example after a disk
// replacement.
func (f *collector) refusedBoots() {
	if f.facts.Boots.FromDisk == nil {
		return
	}
	f.owns(fromMachines, "boot-refused")
	for _, h := range f.facts.Hosts {
		if h.Phase != api.InService || h.Availability != api.Offline {
			continue
		}
		tried := func(mac string) bool { return f.facts.Boots.FromDisk[mac].After(h.LastSeen) }
		if i := slices.IndexFunc(h.MACs, tried); i >= 0 {
			f.add(fromMachines, "boot-refused", "machine/"+h.MACs[i], placeholders{"HOST": h.Name},
				h.Name+" tried to boot from the network and has not reported since; if its disk was replaced, "+
					"run roost host forget "+h.Name)
		}
	}
}

// bootLoops reports machines that boot from the network repeatedly without ever enrolling.
func (f *collector) bootLoops() {
	if f.facts.Boots.Repeated == nil {
		return
	}
	f.owns(fromMachines, "boot-repeated")
	for mac, since := range f.facts.Boots.Repeated {
		known := slices.ContainsFunc(f.facts.Hosts, func(h *api.Host) bool { return slices.Contains(h.MACs, mac) })
		if !known && f.facts.Time.Sub(since) <= bootLoopWindow {
			f.add(fromMachines, "boot-repeated", "machine/"+mac, nil,
				"machine "+mac+" booted from the network five times in 30 minutes and never reported")
		}
	}
}
