package console

import (
	"testing"
	"time"

	"roost/appliance/api"
)

func TestTimeLeft(t *testing.T) {
	done := api.HostUpdate{State: "done", Started: before(time.Hour), Finished: before(50 * time.Minute)}
	current := api.HostUpdate{State: "done", Started: before(time.Hour), Finished: before(time.Hour)}
	running := api.HostUpdate{State: "running", Started: before(4 * time.Minute)}
	late := api.HostUpdate{State: "running", Started: before(21 * time.Minute)}
	worker := api.HostUpdate{State: "waiting"}
	controller := api.HostUpdate{Host: "c", State: "waiting"}
	for name, c := range map[string]struct {
		hosts       []api.HostUpdate
		parallelism int
		reason      string
		minutes     time.Duration // 0: not known
	}{
		"one by one":          {hosts: []api.HostUpdate{done, running, worker, controller}, minutes: 26},
		"workers in parallel": {hosts: []api.HostUpdate{done, running, worker, worker}, parallelism: 2, minutes: 16},
		"controllers alone":   {hosts: []api.HostUpdate{done, controller, controller}, parallelism: 2, minutes: 20},
		"none is done":        {hosts: []api.HostUpdate{current, running}},
		"one is late":         {hosts: []api.HostUpdate{done, late, worker}},
		"held back":           {hosts: []api.HostUpdate{done, worker}, reason: "held back by an alarm"},
	} {
		u := &api.Update{State: api.Running, Hosts: c.hosts, Parallelism: c.parallelism, Reason: c.reason}
		left, known := timeLeft(u, map[string]bool{"c": true}, before(0))
		if left != c.minutes*time.Minute || known != (c.minutes > 0) {
			t.Errorf("%s: %s left, known %t; want %d minutes", name, left, known, c.minutes)
		}
	}
}
