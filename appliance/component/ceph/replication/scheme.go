package replication

import "fmt"

// Scheme is the number of replicas of a pool, and their distribution.
type Scheme struct {
	Copies  int
	perHost int // most replicas on one host; 0 if they are only on different disks
}

// Host describes the OSDs of a host that accept data: they are in, and have a CRUSH weight.
type Host struct {
	Name       string
	OSDs, Down int
	Capacity   int64 // bytes
}

// MaxFill is the share of a host's capacity that a planned move of data may fill. Ceph warns at 85 %.
const MaxFill = 0.8

// Limit returns the most replicas that the rule puts on one host.
func (r Scheme) Limit() int {
	if r.perHost == 0 {
		return r.Copies
	}
	return min(r.perHost, r.Copies)
}

// spread reports whether all data has replicas on more than one host.
func (r Scheme) spread() bool { return r.Limit() < r.Copies }

func (r Scheme) on(h Host) int { return min(r.Limit(), h.OSDs) }

// Places returns the number of replicas that the hosts can have together. It may exceed copies.
func (r Scheme) Places(hosts []Host) (n int) {
	for _, h := range hosts {
		n += r.on(h)
	}
	return n
}

// widest returns the replication with the fewest replicas on one host that the hosts allow.
func widest(copies int, hosts []Host) Scheme {
	for perHost := 1; perHost < copies; perHost++ {
		if r := (Scheme{copies, perHost}); r.Places(hosts) >= copies {
			return r
		}
	}
	return Scheme{copies, 0}
}

// CheckPlaces returns nil if the hosts have a disk for each replica.
func (r Scheme) CheckPlaces(hosts []Host) error {
	switch n := r.Places(hosts); {
	case n >= r.Copies:
		return nil
	case !r.spread():
		return fmt.Errorf("copies: %d needs %[1]d disks, not %d", r.Copies, n)
	case r.perHost == 1:
		return fmt.Errorf("copies: %d needs %[1]d hosts with disks, not %d", r.Copies, n)
	default:
		return fmt.Errorf("the disks can hold %d of %d replicas, with at most %d on a host", n, r.Copies, r.perHost)
	}
}

// Check returns nil if the hosts can hold all replicas of stored bytes, each of them below maxFill.
func (r Scheme) Check(hosts []Host, stored int64) error {
	if err := r.CheckPlaces(hosts); err != nil {
		return err
	}
	for i, share := range r.shares(hosts) {
		if share*float64(stored) >= MaxFill*float64(hosts[i].Capacity) {
			return fmt.Errorf("the disks of host %s would be more than %.0f %% full", hosts[i].Name, 100*MaxFill)
		}
	}
	return nil
}

// shares estimates the average number of replicas on each host. A host gets those that the others cannot have, and a
// part of the rest in proportion to its capacity. The hosts must have enough places.
func (r Scheme) shares(hosts []Host) []float64 {
	shares := make([]float64, len(hosts))
	rest := float64(r.Copies)
	places := r.Places(hosts)
	for i, h := range hosts {
		shares[i] = float64(max(0, r.Copies-(places-r.on(h))))
		rest -= shares[i]
	}
	room := func(i int) float64 { return float64(r.on(hosts[i])) - shares[i] }
	const epsilon = 1e-9
	for pass := 0; pass < len(hosts) && rest > epsilon; pass++ { // each distributes the rest, or fills a host
		var capacity, placed float64
		for i, h := range hosts {
			if room(i) > epsilon {
				capacity += float64(h.Capacity)
			}
		}
		for i, h := range hosts {
			if room(i) > epsilon {
				part := min(room(i), rest*float64(h.Capacity)/capacity)
				shares[i] = shares[i] + part
				placed += part
			}
		}
		rest -= placed
	}
	return shares
}

// fills estimates the used share of each host's capacity, with as many replicas as the hosts have places for.
func (r Scheme) fills(hosts []Host, stored int64) map[string]float64 {
	r.Copies = min(r.Copies, r.Places(hosts))
	fills := map[string]float64{}
	for i, share := range r.shares(hosts) {
		fills[hosts[i].Name] = share * float64(stored) / float64(hosts[i].Capacity)
	}
	return fills
}

// WithRepair adds to an error of check what would help, including the number of replicas that the hosts can hold.
func (r Scheme) WithRepair(err error, hosts []Host, stored int64) error {
	if err == nil {
		return nil
	}
	repair := "add disks"
	if r.spread() && r.Places(hosts) < r.Copies {
		repair = "add a host with disks"
	}
	for n := r.Copies - 1; n > 0; n-- {
		if (Scheme{n, min(r.perHost, n-1)}).Check(hosts, stored) == nil {
			return fmt.Errorf("%w; %s, or set copies: %d", err, repair, n)
		}
	}
	return fmt.Errorf("%w; %s", err, repair)
}

// MinSize returns how many replicas a write needs before it is acknowledged: half of them, rounded up, but at least
// two if the pool has more than one. With one, data written while the other disk was down is lost if the remaining
// disk fails, so writes block instead (Ceph's documentation, "Set the Number of Object Replicas").
func MinSize(copies int) int { return max(copies-copies/2, min(copies, 2)) }
