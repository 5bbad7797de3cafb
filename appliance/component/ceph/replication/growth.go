package replication

import (
	"fmt"
	"slices"
)

// growth has the inputs that determine the replication of a site's pools.
type growth struct {
	current Scheme // replication of the pools; zero if there are none
	copies  int    // configured number of replicas
	hosts   []Host
	stored  int64    // bytes of one replica of all data
	awaited []string // hosts with configured disks that have no OSD yet
}

// target is the replication that the pools should have now.
type target struct {
	Scheme
	Short   error // the reason why it has fewer replicas than configured
	Waiting error // the reason why it is not spread as widely as the hosts allow
}

// next returns the target. It never exceeds the configured number of replicas, and never takes a replica away that is
// configured. It puts more replicas on one host only to provide further ones that an operator asked for, and then
// keeps them on several hosts.
func (g growth) next() target {
	t := target{Scheme: g.current}
	switch {
	case t.Copies < g.copies:
		t.Scheme, t.Short = g.raise()
	case t.Copies > g.copies:
		t.Copies = g.copies
		if wide := widest(t.Copies, g.hosts); g.current.spread() && !t.spread() && wide.spread() {
			t.Scheme = wide // the old rule would put all remaining replicas on one host
		}
	}
	wide := widest(t.Copies, g.hosts)
	if wide.Limit() >= t.Limit() {
		return t
	}
	if i := slices.IndexFunc(g.hosts, func(h Host) bool { return h.Down > 0 }); i >= 0 {
		t.Waiting = fmt.Errorf("host %s has an OSD that is down; see 'roost host health %[1]s'", g.hosts[i].Name)
	} else if err := wide.Check(g.hosts, g.stored); err != nil {
		t.Waiting = fmt.Errorf("%w; add disks to it, or delete data", err)
	} else {
		t.Scheme = wide
	}
	return t
}

// raise returns the replication with the configured number of replicas. If the disks cannot hold them, it returns one
// with fewer, and the reason. Ceph would otherwise block I/O to wait for replicas that it cannot place.
func (g growth) raise() (Scheme, error) {
	r, err := g.withCopies(g.copies)
	switch {
	case err == nil:
		return r, nil
	case len(g.awaited) > 0:
		for n := g.copies - 1; n > g.current.Copies; n-- {
			if fewer, err := g.withCopies(n); err == nil {
				g.current = fewer
			}
		}
		return Scheme{max(g.current.Copies, 1), g.current.perHost},
			fmt.Errorf("host %s has no OSD yet; approve it, or see 'roost host health %[1]s'", g.awaited[0])
	case g.current.Copies == 0: // the OSDs are being created, or a disk has failed
		return Scheme{g.copies, 0}, nil
	}
	return g.current, r.WithRepair(err, g.hosts, g.stored)
}

// withCopies returns the replication to which the current one changes for more replicas, and why it is not possible.
func (g growth) withCopies(copies int) (Scheme, error) {
	same := Scheme{copies, 0}
	if g.current.spread() {
		same.perHost = g.current.perHost
	}
	wide := widest(copies, g.hosts)
	err := same.Check(g.hosts, g.stored)
	if err != nil && wide.spread() && wide.Check(g.hosts, g.stored) == nil {
		return wide, nil
	}
	return same, err
}
