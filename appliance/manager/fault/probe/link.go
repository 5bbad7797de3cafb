package probe

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"roost/appliance/api"
	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// link is a network interface as /sys/class/net shows it (Linux: Documentation/ABI/testing/sysfs-class-net).
type link struct {
	name, mac string // mac is the permanent address, even if a bond changed it
	key       string // key of its counters: the MAC address, plus the name if the address is not unique
	carrier   bool
	needed    bool
	speed     uint64 // Mbit/s; 0 is unknown
	losses    uint64 // carrier losses

	packets, damaged uint64 // received
}

const (
	flapThreshold    = 5
	flapWindow       = 10 * time.Minute
	speedWindow      = 7 * 24 * time.Hour
	minPackets       = 10_000
	resubscribeDelay = 5 * time.Second // pause before subscribing to link changes again
)

// linkProbe checks network interfaces.
type linkProbe struct {
	probes  *Probes
	traffic map[string]*traffic
}

// traffic accumulates the counters of an interface since its error rate was last computed.
type traffic struct {
	last, sum link
	rate      float64 // errors per 10,000 packets
}

func (l *linkProbe) check(_ context.Context, f *result) {
	t := tree(l.probes.Root)
	list := t.links(l.probes.Contained)
	f.markNeeded(list, l.probes.requiredNICs(f.config), t.addressed())
	f.carriers(list)
	for _, i := range list {
		if i.needed && i.carrier {
			f.speed(i)
			f.receiveErrors(i, l.rate(i))
		}
	}
	if l.probes.Contained {
		l.prune(f, list)
	}
}

// requiredNICs returns the NICs that a configuration needs.
func (p *Probes) requiredNICs(c *spec.Config) []spec.Interface {
	if c.Network == nil || p.Hardware == nil {
		return c.Interfaces
	}
	machine, err := p.Hardware()
	if err != nil {
		return nil
	}
	return machine.ByMAC(c, true)
}

// staticAddresses returns the configured addresses of the links that exist, by the kernel's name of the link.
func (f *result) staticAddresses(nics []link) map[string][]string {
	out := map[string][]string{}
	for _, w := range f.config.Flat().Interfaces {
		for _, l := range nics {
			if w.Name == "" && strings.EqualFold(w.MAC, l.mac) {
				out[cmp.Or(w.Bridge, l.name)] = w.Addresses
			}
		}
		if w.Name != "" && len(w.Addresses) > 0 {
			name := linux.LinkWith(w.Addresses[0])
			out[name] = append(out[name], w.Addresses...)
		}
	}
	delete(out, "")
	return out
}

// prune drops the state of interfaces that no longer exist. In a container these belonged to pods and never return.
func (l *linkProbe) prune(f *result, list []link) {
	gone := func(name string) bool {
		_, key, _ := strings.Cut(name, " ")
		return !slices.ContainsFunc(list, func(i link) bool { return i.key == key })
	}
	known := len(f.Counts) + len(f.Events) + len(f.Values)
	maps.DeleteFunc(f.Counts, func(name string, _ uint64) bool { return gone(name) })
	maps.DeleteFunc(f.Events, func(name string, _ []event) bool { return gone(name) })
	maps.DeleteFunc(f.Values, func(name string, _ []sample) bool { return gone(name) })
	maps.DeleteFunc(l.traffic, func(key string, _ *traffic) bool { return gone("traffic " + key) })
	f.changed = f.changed || len(f.Counts)+len(f.Events)+len(f.Values) < known
}

// links lists the physical interfaces, without virtual functions and similar devices that belong to VMs. In a
// container, which has no physical interfaces, it lists all Ethernet interfaces.
func (t tree) links(contained bool) (out []link) {
	for _, dir := range t.glob("sys/class/net/*") {
		hardware := t.exists(dir, "device") && !t.exists(dir, "device/physfn")
		if !hardware && !contained || t.text(dir, "type") != "1" { // ARPHRD_ETHER
			continue
		}
		if port := t.text(dir, "phys_port_name"); strings.Contains(port, "vf") || strings.Contains(port, "sf") {
			continue
		}
		if t.exists(dir, "master/device") && t.text(dir, "master/address") == t.text(dir, "address") {
			continue // a data path of a synthetic NIC of Hyper-V or virtio, which fails over by itself
		}
		i := link{name: path.Base(dir), carrier: t.text(dir, "carrier") == "1"}
		i.mac = t.text(dir, "bonding_slave/perm_hwaddr")
		if i.mac == "" {
			i.mac = t.text(dir, "address")
		}
		i.mac = strings.ToLower(i.mac)
		i.speed, _ = t.number(dir, "speed") // -1 if unknown
		i.losses, _ = t.number(dir, "carrier_down_count")
		i.packets, _ = t.number(dir, "statistics/rx_packets")
		for _, kind := range []string{"rx_crc_errors", "rx_frame_errors"} {
			n, _ := t.number(dir, "statistics", kind)
			i.damaged += n
		}
		out = append(out, i)
	}
	for n, i := range out {
		out[n].key = i.mac
		if slices.ContainsFunc(out, func(o link) bool { return o.mac == i.mac && o.name != i.name }) {
			out[n].key += "@" + i.name
		}
	}
	return out
}

// addressed returns the interfaces that have a routable address.
func (t tree) addressed() map[string]bool {
	out := map[string]bool{}
	for _, route := range t.routes() {
		out[route.Iface] = true
	}
	for line := range strings.Lines(t.text("proc/net/if_inet6")) {
		if fields := strings.Fields(line); len(fields) == 6 && fields[3] == "00" { // global
			out[fields[5]] = true
		}
	}
	return out
}

// markNeeded marks the interfaces that the host needs: the configured ones or, if there are none, each that has had an
// address in this boot. Interfaces that share a MAC address, such as switch ports, count only if they have had an
// address.
func (f *result) markNeeded(list []link, wanted []spec.Interface, addressed map[string]bool) {
	for i := range list {
		l := &list[i]
		same := func(w spec.Interface) bool { return strings.EqualFold(w.MAC, l.mac) }
		configured := slices.ContainsFunc(wanted, same)
		if len(wanted) > 0 && (!configured || l.key == l.mac) {
			l.needed = configured
			continue
		}
		if addressed[l.name] && f.Counts["used "+l.key] == 0 {
			f.Counts["used "+l.key] = 1
			f.changed = true
		}
		l.needed = f.Counts["used "+l.key] == 1
	}
}

// carriers reports interfaces that have no carrier or are flapping.
func (f *result) carriers(list []link) {
	allDown := !slices.ContainsFunc(list, func(l link) bool { return l.needed && l.carrier })
	for _, l := range list {
		lost := f.delta("losses "+l.key, l.losses)
		if !l.needed {
			continue
		}
		of := part("link/" + l.name)
		if !l.carrier {
			c := f.add("link-down", of, l.name+" ("+l.mac+") has no carrier")
			if allDown {
				c.Severity = api.Critical
			}
		}
		if n, since := f.count("losses "+l.key, lost, flapWindow); n >= flapThreshold {
			text := fmt.Sprintf("%s lost carrier at least %d times within 10 minutes", l.name, flapThreshold)
			f.add("link-unstable", of, text).Since = since
		}
	}
}

// speed reports an interface that ran at a higher speed within the last week.
func (f *result) speed(l link) {
	if l.speed == 0 {
		return
	}
	name := "speed " + l.key
	now := float64(l.speed)
	best := float64(0)
	f.sample(name, now, speedWindow/buckets, speedWindow)
	for _, s := range f.Values[name] {
		best = max(best, s.Value)
	}
	if now > best {
		f.sample(name, now, 0, speedWindow)
	}
	if now < best {
		f.add("link-slow", part("link/"+l.name),
			fmt.Sprintf("%s runs at %d Mbit/s, down from %.0f", l.name, l.speed, best))
	}
}

// rate returns the receive errors per 10,000 packets. It is recomputed after every minPackets packets.
func (l *linkProbe) rate(now link) float64 {
	t := l.traffic[now.key]
	if t == nil || now.packets < t.last.packets || now.damaged < t.last.damaged {
		t = &traffic{last: now}
		if l.traffic == nil {
			l.traffic = map[string]*traffic{}
		}
		l.traffic[now.key] = t
	}
	t.sum.packets += now.packets - t.last.packets
	t.sum.damaged += now.damaged - t.last.damaged
	t.last = now
	if all := t.sum.packets + t.sum.damaged; all >= minPackets {
		t.rate = float64(t.sum.damaged) * 10_000 / float64(all)
		t.sum = link{}
	}
	return t.rate
}

func (f *result) receiveErrors(l link, rate float64) {
	f.measure("link-errors", part("link/"+l.name), rate, 1, func(shown float64) string {
		return fmt.Sprintf("about %.0f of 10,000 packets received on %s have errors", max(shown, 1), l.name)
	})
}

// linkEvents returns a channel that is signaled when an interface changes. It ignores the short-lived interfaces of
// pods and VMs.
func (p *Probes) linkEvents(ctx context.Context, group *sync.WaitGroup) <-chan struct{} {
	changed := make(chan struct{}, 1)
	group.Go(func() {
		for ctx.Err() == nil {
			if err := p.followLinks(ctx, changed); err != nil {
				p.Log.Warn("cannot subscribe to link changes; falling back to polling", "error", err)
				return
			}
			sleep.For(ctx, resubscribeDelay)
		}
	})
	return changed
}

// followLinks returns when ctx is canceled or the netlink socket overflows.
func (p *Probes) followLinks(ctx context.Context, changed chan<- struct{}) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	updates := make(chan netlink.LinkUpdate, 16)
	if err := netlink.LinkSubscribe(updates, ctx.Done()); err != nil {
		return err
	}
	for u := range updates {
		if u.Link.Type() != "device" && !p.Contained {
			continue
		}
		select {
		case changed <- struct{}{}:
		default:
		}
	}
	return nil
}
