package reroute

import (
	"slices"
	"time"
)

const (
	round = 500 * time.Millisecond // interval and timeout of pings

	failRounds = 2  // rounds without a reply, after which the first network has failed
	lostRounds = 6  // rounds without a reply, after which the failure can cause a switchover
	holdRounds = 10 // rounds before a route is removed, so that a flapping link is not used
)

// choice is the state of the route to one peer.
type choice struct {
	via      path // zero: the first network
	missed   int  // consecutive rounds without a reply on the first network
	needless int  // consecutive rounds in which the first network answered, or none did
}

func (c choice) rerouted() bool { return c.via != path{} }

// lost reports whether the first network has failed for long, while another answers. Under load all of them miss
// replies, and a route outlasts its cause, so the route alone proves nothing.
func (c choice) lost() bool { return c.rerouted() && c.missed >= lostRounds && c.needless == 0 }

// next returns the state after a round, given whether the first network answered, and the alternatives that did.
func (c choice) next(direct bool, working []path) choice {
	c.missed++
	c.needless++
	if direct {
		c.missed = 0
	} else if len(working) > 0 {
		c.needless = 0
	}
	switch {
	case c.needless >= holdRounds || direct && len(working) == 0:
		c.via = path{}
	case len(working) > 0 && !slices.Contains(working, c.via) && (c.rerouted() || c.missed >= failRounds):
		c.via = working[0]
	}
	return c
}
