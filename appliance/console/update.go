package console

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// phaseLabel describes the update phase of a host.
func phaseLabel(name api.UpdatePhase, percent int) string {
	switch name {
	case "", api.UpdateIdle:
		return "fetching the release"
	case api.UpdateFetched:
		return fmt.Sprintf("writing the release, %d %%", percent)
	case api.UpdateWritten, api.UpdateVerified:
		return "verifying the release"
	case api.UpdateArmed:
		return "restarting"
	case api.UpdateTrial, api.UpdateHealthy:
		return "in trial boot"
	case api.UpdateCommitted:
		return "committed"
	case api.UpdateRollingBack, api.UpdateReturned:
		return "rolling back"
	case api.UpdateRolledBack:
		return "rolled back"
	}
	return string(name)
}

// updateBadge returns the badge of a host in an update.
func updateBadge(h api.HostUpdate) badge {
	switch h.State {
	case "done":
		return good("done")
	case "running":
		return busy(phaseLabel(h.Phase, h.Progress))
	case "failed":
		return severe(api.Major, "failed")
	case "skipped":
		return quiet("skipped")
	}
	return quiet("waiting")
}

// hostDuration returns how long the update of a host took or is expected to take, or "".
func hostDuration(h api.HostUpdate) string {
	switch {
	case (h.State == "waiting" || h.State == "running") && h.ExpectedSeconds > 0:
		return fmt.Sprintf("about %d min", h.ExpectedSeconds/60)
	case h.Started.IsZero() || h.Finished.IsZero():
		return ""
	}
	return span(h.Finished.Sub(h.Started))
}

// selectedUpdate returns the update that the URL names.
func (p *page) selectedUpdate() (*updateView, error) {
	u, err := get[api.Update](p, p.pathFor("/v1/updates/%s", "update"))
	return &updateView{u}, err
}

// Past returns the finished updates, the newest first.
func (p *page) Past() ([]updateView, error) {
	updates, err := list[*api.Update](p, "/v1/updates")
	if err != nil {
		return nil, err
	}
	var out []updateView
	for _, u := range slices.Backward(updates) {
		if u.State == api.Done {
			out = append(out, updateView{u})
		}
	}
	return out, nil
}

// Result returns the outcome of the update.
func (u updateView) Result() badge {
	if n := u.Done(); n < len(u.Hosts) {
		return severe(api.Minor, fmt.Sprintf("%d of %s", n, plural(len(u.Hosts), "host")))
	}
	return good(plural(len(u.Hosts), "host"))
}

// Took returns the duration of the update.
func (u updateView) Took() string {
	if u.Finished.IsZero() {
		return ""
	}
	return span(u.Finished.Sub(u.Started))
}

// window is the site's update window and download rate, for display.
type window struct {
	Lines []string
	Next  string // whether it is open, when it opens, or why it cannot; empty without a window
}

// Window returns when updates may run.
func (p *page) Window() (*window, error) {
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	out := &window{Lines: summarizeUpdates(c)}
	schedule, err := c.UpdateSchedule()
	if err != nil { // the stored window or zone is invalid
		out.Next = sentence(err.Error())
	}
	if schedule == nil {
		return out, nil
	}
	if opens, ok := schedule.Next(p.now, 0); ok && opens.After(p.now) {
		out.Next = "Opens on " + opens.Format("Mon 2 Jan at 15:04 MST") + ", in " + span(opens.Sub(p.now))
	} else if ok {
		out.Next = "Open now"
	}
	return out, nil
}

// releaseView is a release in the site's depot.
type releaseView struct {
	api.Release
	HostCount int  // number of hosts that run it
	Eligible  bool // the site can be updated to it now
}

// Releases returns the releases in the site's depot, the newest first.
func (p *page) Releases() ([]releaseView, error) {
	releases, err := list[api.Release](p, "/v1/releases")
	if err != nil {
		return nil, err
	}
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	update, err := p.Update()
	if err != nil {
		return nil, err
	}
	var out []releaseView
	for _, r := range releases {
		s := releaseView{Release: r}
		older := false
		others := 0
		for _, h := range hosts {
			switch running := h.Software.Running; {
			case h.Phase != api.InService || running == nil:
			case running.Digest == r.Digest:
				s.HostCount++
			case running.Name == r.Name:
				others++
				older = older || r.Version.Compare(running.Version) < 0
			}
		}
		s.Eligible = update == nil && others > 0 && !older
		out = append(out, s)
	}
	return out, nil
}

// Kernel returns the kernel version of a host's release, or "" if it is unknown. Hosts do not report it, but the depot
// has it.
func (p *page) Kernel(running *api.Release) string {
	if running == nil {
		return ""
	}
	releases, _ := list[api.Release](p, "/v1/releases") // on error, show the host without it
	if i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Digest == running.Digest }); i >= 0 {
		return releases[i].Kernel
	}
	return running.Kernel
}

func join(parts []string) string { return strings.Join(parts, ", ") }
