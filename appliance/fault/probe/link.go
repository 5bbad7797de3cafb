package probe

import (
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
)

// link is a network interface as /sys/class/net shows it (Linux: Documentation/ABI/testing/sysfs-class-net).
type link struct {
	name, mac string // the latter of the hardware, also where a bond gave it another
	key       string // of its counters: the MAC address, with the name if another interface has that address too
	signal    bool
	needed    bool
	speed     uint64 // Mbit/s; 0 is unknown
	losses    uint64 // of the signal

	packets, damaged uint64 // received
}

const (
	unstableLosses = 5
	unstableWithin = 10 * time.Minute
	speedOf        = 7 * 24 * time.Hour
	enoughPackets  = 10_000
	linkPause      = 5 * time.Second // before changes are followed again
)

// links looks at network interfaces.
type links struct {
	probes *Probes
	judged map[string]*traffic
}

// traffic is what an interface received since it was judged last.
type traffic struct {
	last, sum link
	rate      float64 // damaged ones of 10,000 packets
}

func (l *links) find(_ context.Context, f *finds) {
	t := tree(l.probes.Root)
	list := t.links(l.probes.Contained)
	f.need(list, f.config.Interfaces, t.addressed())
	f.signals(list)
	for _, i := range list {
		if i.needed && i.signal {
			f.speed(i)
			f.damage(i, l.rate(i))
		}
	}
	if l.probes.Contained {
		l.forget(f, list)
	}
}

// forget drops what is known of interfaces that are gone. In a container these are of pods, and none returns.
func (l *links) forget(f *finds, list []link) {
	gone := func(name string) bool {
		_, key, _ := strings.Cut(name, " ")
		return !slices.ContainsFunc(list, func(i link) bool { return i.key == key })
	}
	known := len(f.Counts) + len(f.Events) + len(f.Values)
	maps.DeleteFunc(f.Counts, func(name string, _ uint64) bool { return gone(name) })
	maps.DeleteFunc(f.Events, func(name string, _ []event) bool { return gone(name) })
	maps.DeleteFunc(f.Values, func(name string, _ []sample) bool { return gone(name) })
	maps.DeleteFunc(l.judged, func(key string, _ *traffic) bool { return gone("judged " + key) })
	f.changed = f.changed || len(f.Counts)+len(f.Events)+len(f.Values) < known
}

// links lists interfaces with hardware behind them, but for virtual functions and the like, which belong to virtual
// machines. Those of a container have none.
func (t tree) links(contained bool) (out []link) {
	for _, dir := range t.names("sys/class/net/*") {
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
		i := link{name: path.Base(dir), signal: t.text(dir, "carrier") == "1"}
		if i.mac = t.text(dir, "bonding_slave/perm_hwaddr"); i.mac == "" {
			i.mac = t.text(dir, "address")
		}
		i.mac = strings.ToLower(i.mac)
		i.speed, _ = t.number(dir, "speed") // -1 is none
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

// addressed returns the interfaces that have an address by which other machines reach them.
func (t tree) addressed() map[string]bool {
	out := map[string]bool{}
	for line := range strings.Lines(t.text("proc/net/route")) {
		name, _, _ := strings.Cut(line, "\t")
		out[name] = true
	}
	for line := range strings.Lines(t.text("proc/net/if_inet6")) {
		if fields := strings.Fields(line); len(fields) == 6 && fields[3] == "00" { // global
			out[fields[5]] = true
		}
	}
	return out
}

// need marks the interfaces that the host needs: those of the configuration or, where that names none, each that had
// an address in this boot. Of several with one MAC address, such as the ports of a switch, only the latter count.
func (f *finds) need(list []link, wanted []spec.Interface, addressed map[string]bool) {
	for i := range list {
		l := &list[i]
		same := func(w spec.Interface) bool { return strings.EqualFold(w.MAC, l.mac) }
		configured := slices.ContainsFunc(wanted, same)
		if len(wanted) > 0 && (!configured || l.key == l.mac) {
			l.needed = configured
			continue
		}
		if addressed[l.name] && f.Counts["used "+l.key] == 0 {
			f.Counts["used "+l.key], f.changed = 1, true
		}
		l.needed = f.Counts["used "+l.key] == 1
	}
}

// signals finds interfaces that have no signal, or keep losing it.
func (f *finds) signals(list []link) {
	alone := !slices.ContainsFunc(list, func(l link) bool { return l.needed && l.signal })
	for _, l := range list {
		lost := f.grown("losses "+l.key, l.losses)
		if !l.needed {
			continue
		}
		of := part("link/" + l.name)
		if !l.signal {
			c := f.add("link-down", of, l.name+" ("+l.mac+") has no signal")
			if alone {
				c.Severity = api.Critical
			}
		}
		if n, since := f.count("losses "+l.key, lost, unstableWithin); n >= unstableLosses {
			text := fmt.Sprintf("%s lost its signal at least %d times within 10 minutes", l.name, unstableLosses)
			f.add("link-unstable", of, text).Since = since
		}
	}
}

// speed finds an interface that was faster within the last week.
func (f *finds) speed(l link) {
	if l.speed == 0 {
		return
	}
	name, now, best := "speed "+l.key, float64(l.speed), float64(0)
	f.sample(name, now, speedOf/parts, speedOf)
	for _, s := range f.Values[name] {
		best = max(best, s.Value)
	}
	if now > best {
		f.sample(name, now, 0, speedOf)
	}
	if now < best {
		f.add("link-slow", part("link/"+l.name),
			fmt.Sprintf("%s runs at %d Mbit/s, and was at %.0f before", l.name, l.speed, best))
	}
}

// rate returns how many of 10,000 packets arrived damaged. It is worked out anew whenever there were enough.
func (l *links) rate(now link) float64 {
	t := l.judged[now.key]
	if t == nil || now.packets < t.last.packets || now.damaged < t.last.damaged {
		t = &traffic{last: now}
		if l.judged == nil {
			l.judged = map[string]*traffic{}
		}
		l.judged[now.key] = t
	}
	t.sum.packets += now.packets - t.last.packets
	t.sum.damaged += now.damaged - t.last.damaged
	t.last = now
	if all := t.sum.packets + t.sum.damaged; all >= enoughPackets {
		t.rate, t.sum = float64(t.sum.damaged)*10_000/float64(all), link{}
	}
	return t.rate
}

func (f *finds) damage(l link, rate float64) {
	f.measure("link-errors", part("link/"+l.name), rate, 1, func(shown float64) string {
		return fmt.Sprintf("about %.0f of 10,000 packets reach %s damaged", max(shown, 1), l.name)
	})
}

// linkEvents returns a channel on which the kernel tells that an interface changed. Interfaces of pods and virtual
// machines, which come and go, do not count.
func (p *Probes) linkEvents(ctx context.Context, group *sync.WaitGroup) <-chan struct{} {
	changed := make(chan struct{}, 1)
	group.Go(func() {
		for ctx.Err() == nil {
			if err := p.followLinks(ctx, changed); err != nil {
				p.Log.Warn("changes of links are seen late", "error", err)
				return
			}
			linux.Sleep(ctx, linkPause)
		}
	})
	return changed
}

// followLinks returns when ctx ends, or when changes came faster than they could be read.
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
