package console

import (
	"slices"
	"time"

	"roost/appliance/api"
)

// TimeLeft says how long the running update still needs; empty: not known.
func (p *page) TimeLeft() (string, error) {
	u, err := p.Update()
	if u == nil {
		return "", err
	}
	hosts, err := p.Hosts()
	if err != nil {
		return "", err
	}
	left, known := timeLeft(u.Update, controllersAmong(hosts), p.now)
	if !known {
		return "", nil
	}
	return "about " + span(max(time.Minute, left.Round(time.Minute))) + " left", nil
}

// timeLeft assumes that each host takes the median time of those that are done. Nothing is known before the first is
// done, while the update waits, or once a host has taken twice that time.
func timeLeft(u *api.Update, controllers map[string]bool, now time.Time) (left time.Duration, known bool) {
	var took []time.Duration
	for _, h := range u.Hosts {
		if h.State == "done" && h.Finished.After(h.Started) { // otherwise it ran the release before
			took = append(took, h.Finished.Sub(h.Started))
		}
	}
	if len(took) == 0 || u.State != api.Running || u.Reason != "" {
		return 0, false
	}
	slices.Sort(took)
	usual := took[len(took)/2]
	lanes := make([]time.Duration, max(1, u.Parallelism)) // workers go side by side, then controllers one by one
	for _, h := range u.Hosts {
		needs := usual
		if h.State == "running" {
			needs -= max(0, now.Sub(h.Started))
		}
		switch {
		case h.State != "running" && h.State != "waiting":
		case needs < -usual:
			return 0, false
		case controllers[h.Host]:
			left += max(0, needs)
		default:
			lanes[slices.Index(lanes, slices.Min(lanes))] += max(0, needs)
		}
	}
	return left + slices.Max(lanes), true
}

// Interruption says that the running update will take the console away; empty: it will not.
func (p *page) Interruption() (string, error) {
	u, err := p.Update()
	if u == nil {
		return "", err
	}
	hosts, err := p.Hosts()
	return interruption(u.Update, hosts), err
}

func interruption(u *api.Update, hosts []hostView) string {
	controllers := controllersAmong(hosts)
	for _, h := range u.Hosts {
		switch {
		case !controllers[h.Host] || h.State != "waiting" && h.State != "running":
		case len(controllers) == 1:
			return "While " + h.Name + " restarts, this page stops. It comes back by itself."
		default:
			return "When the controller that serves this page restarts, the page stops. It comes back by itself."
		}
	}
	return ""
}

// controllersAmong returns the ids of the controllers.
func controllersAmong(hosts []hostView) map[string]bool {
	ids := map[string]bool{}
	for _, h := range hosts {
		if h.Personality.RunsControlPlane() {
			ids[h.ID] = true
		}
	}
	return ids
}
