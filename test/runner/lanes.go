package main

import (
	"sync"
)

// Lanes say which scenarios of the gate may run at the same time. A scenario without a lane runs alone.
const (
	laneComputes = "computes" // it keeps the CPUs busy, and runs beside one that waits
	laneWaits    = "waits"    // it mostly waits for timers, and runs beside one of either lane
)

// inLanes calls do for each scenario, with whether another may be running. The lanes come first, because they
// find the most faults in an hour. Failed scenarios come last, so that they do not use up the budget of each call.
func inLanes(list []pending, do func(p pending, beside bool)) {
	for _, repeated := range []bool{false, true} {
		var alone, computing []pending
		waiting := make(chan pending, len(list))
		for _, p := range list {
			switch {
			case (p.reason == failed) != repeated:
			case p.Lane == laneComputes:
				computing = append(computing, p)
			case p.Lane == laneWaits:
				waiting <- p
			default:
				alone = append(alone, p)
			}
		}
		close(waiting)
		drain := func() {
			for p := range waiting {
				do(p, true)
			}
		}
		var second sync.WaitGroup
		second.Go(drain)
		for _, p := range computing {
			do(p, true)
		}
		drain()
		second.Wait()
		for _, p := range alone {
			do(p, false)
		}
	}
}

// laneOutput prints the lines of one lane with a prefix.
type laneOutput struct {
	parent *run
	prefix string
}

func (o laneOutput) Write(text []byte) (int, error) {
	o.parent.print(o.prefix, string(text))
	return len(text), nil
}
