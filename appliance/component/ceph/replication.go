package ceph

import (
	"fmt"
	"slices"
)

// replication is the number of replicas of a pool, and their distribution.
type replication struct {
	copies  int
	perHost int // most replicas on one host; 0 if they are only on different disks
}

// storageHost describes the OSDs of a host that accept data: they are in, and have a CRUSH weight.
type storageHost struct {
	name       string
	osds, down int
	capacity   int64 // bytes
}

// maxFill is the share of a host's capacity that a planned move of data may fill. Ceph warns at 85 %.
const maxFill = 0.8

// limit returns the most replicas that the rule puts on one host.
func (r replication) limit() int {
	if r.perHost == 0 {
		return r.copies
	}
	return min(r.perHost, r.copies)
}

// spread reports whether all data has replicas on more than one host.
func (r replication) spread() bool { return r.limit() < r.copies }

func (r replication) on(h storageHost) int { return min(r.limit(), h.osds) }

// places returns the number of replicas that the hosts can have together. It may exceed copies.
func (r replication) places(hosts []storageHost) (n int) {
	for _, h := range hosts {
		n += r.on(h)
	}
	return n
}

// widest returns the replication with the fewest replicas on one host that the hosts allow.
func widest(copies int, hosts []storageHost) replication {
	for perHost := 1; perHost < copies; perHost++ {
		if r := (replication{copies, perHost}); r.places(hosts) >= copies {
			return r
		}
	}
	return replication{copies, 0}
}

// checkPlaces returns nil if the hosts have a disk for each replica.
func (r replication) checkPlaces(hosts []storageHost) error {
	switch n := r.places(hosts); {
	case n >= r.copies:
		return nil
	case !r.spread():
		return fmt.Errorf("copies: %d needs %[1]d disks, not %d", r.copies, n)
	case r.perHost == 1:
		return fmt.Errorf("copies: %d needs %[1]d hosts with disks, not %d", r.copies, n)
	default:
		return fmt.Errorf("the disks can hold %d of %d replicas, with at most %d on a host", n, r.copies, r.perHost)
	}
}

// check returns nil if the hosts can hold all replicas of stored bytes, each of them below maxFill.
func (r replication) check(hosts []storageHost, stored int64) error {
	if err := r.checkPlaces(hosts); err != nil {
		return err
	}
	for i, share := range r.shares(hosts) {
		if share*float64(stored) >= maxFill*float64(hosts[i].capacity) {
			return fmt.Errorf("the disks of host %s would be more than %.0f %% full", hosts[i].name, 100*maxFill)
		}
	}
	return nil
}

// shares estimates the average number of replicas on each host. A host gets those that the others cannot have, and a
// part of the rest in proportion to its capacity. The hosts must have enough places.
func (r replication) shares(hosts []storageHost) []float64 {
	shares, rest, places := make([]float64, len(hosts)), float64(r.copies), r.places(hosts)
	for i, h := range hosts {
		shares[i] = float64(max(0, r.copies-(places-r.on(h))))
		rest -= shares[i]
	}
	room := func(i int) float64 { return float64(r.on(hosts[i])) - shares[i] }
	const epsilon = 1e-9
	for pass := 0; pass < len(hosts) && rest > epsilon; pass++ { // each distributes the rest, or fills a host
		var capacity, placed float64
		for i, h := range hosts {
			if room(i) > epsilon {
				capacity += float64(h.capacity)
			}
		}
		for i, h := range hosts {
			if room(i) > epsilon {
				part := min(room(i), rest*float64(h.capacity)/capacity)
				shares[i], placed = shares[i]+part, placed+part
			}
		}
		rest -= placed
	}
	return shares
}

// withRepair adds to an error of check what would help, including the number of replicas that the hosts can hold.
func (r replication) withRepair(err error, hosts []storageHost, stored int64) error {
	if err == nil {
		return nil
	}
	repair := "add disks"
	if r.spread() && r.places(hosts) < r.copies {
		repair = "add a host with disks"
	}
	for n := r.copies - 1; n > 0; n-- {
		if (replication{n, min(r.perHost, n-1)}).check(hosts, stored) == nil {
			return fmt.Errorf("%w; %s, or set copies: %d", err, repair, n)
		}
	}
	return fmt.Errorf("%w; %s", err, repair)
}

// growth has the inputs that determine the replication of a site's pools.
type growth struct {
	current replication // of the pools; zero if there are none
	copies  int         // as configured
	hosts   []storageHost
	stored  int64    // bytes of one replica of all data
	awaited []string // hosts with configured disks that have no OSD yet
}

// target is the replication that the pools should have now.
type target struct {
	replication
	short   error // why it has fewer replicas than configured
	waiting error // why it is not spread as widely as the hosts allow
}

// next returns the target. It never exceeds the configured number of replicas, and never takes a replica away that is
// configured. It puts more replicas on one host only to provide further ones that an operator asked for, and then
// keeps them on several hosts.
func (g growth) next() target {
	t := target{replication: g.current}
	switch {
	case t.copies < g.copies:
		t.replication, t.short = g.raise()
	case t.copies > g.copies:
		t.copies = g.copies
		if wide := widest(t.copies, g.hosts); g.current.spread() && !t.spread() && wide.spread() {
			t.replication = wide // the old rule would put all remaining replicas on one host
		}
	}
	wide := widest(t.copies, g.hosts)
	if wide.limit() >= t.limit() {
		return t
	}
	if i := slices.IndexFunc(g.hosts, func(h storageHost) bool { return h.down > 0 }); i >= 0 {
		t.waiting = fmt.Errorf("host %s has an OSD that is down; see 'roost host health %[1]s'", g.hosts[i].name)
	} else if err := wide.check(g.hosts, g.stored); err != nil {
		t.waiting = fmt.Errorf("%w; add disks to it, or delete data", err)
	} else {
		t.replication = wide
	}
	return t
}

// raise returns the replication with the configured number of replicas. If the disks cannot hold them, it returns one
// with fewer, and the reason. Ceph would otherwise block I/O to wait for replicas that it cannot place.
func (g growth) raise() (replication, error) {
	r, err := g.withCopies(g.copies)
	switch {
	case err == nil:
		return r, nil
	case len(g.awaited) > 0:
		for n := g.copies - 1; n > g.current.copies; n-- {
			if fewer, err := g.withCopies(n); err == nil {
				g.current = fewer
			}
		}
		return replication{max(g.current.copies, 1), g.current.perHost},
			fmt.Errorf("host %s has no OSD yet; approve it, or see 'roost host health %[1]s'", g.awaited[0])
	case g.current.copies == 0: // the OSDs are being created, or a disk has failed
		return replication{g.copies, 0}, nil
	}
	return g.current, r.withRepair(err, g.hosts, g.stored)
}

// withCopies returns the replication to which the current one changes for more replicas, and why it is not possible.
func (g growth) withCopies(copies int) (replication, error) {
	same := replication{copies, 0}
	if g.current.spread() {
		same.perHost = g.current.perHost
	}
	wide, err := widest(copies, g.hosts), same.check(g.hosts, g.stored)
	if err != nil && wide.spread() && wide.check(g.hosts, g.stored) == nil {
		return wide, nil
	}
	return same, err
}
