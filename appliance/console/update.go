package console

import (
	"fmt"
	"slices"
	"strings"

	"roost/appliance/api"
)

// phase says in words what the update engine does on a host.
func phase(name api.UpdatePhase, percent int) string {
	switch name {
	case "", api.UpdateIdle:
		return "fetches the release"
	case api.UpdateFetched:
		return fmt.Sprintf("writes the release, %d %%", percent)
	case api.UpdateWritten, api.UpdateVerified:
		return "checks what it wrote"
	case api.UpdateArmed:
		return "restarts"
	case api.UpdateTrial, api.UpdateHealthy:
		return "tries the release"
	case api.UpdateCommitted:
		return "runs the release"
	case api.UpdateRollingBack, api.UpdateReturned:
		return "goes back"
	case api.UpdateRolledBack:
		return "went back"
	}
	return string(name)
}

// step is the sign of a host in an update.
func step(h api.HostUpdate) sign {
	switch h.State {
	case "done":
		return good("done")
	case "running":
		return busy(phase(h.Phase, h.Progress))
	case "failed":
		return severe(api.Major, "did not hold it")
	case "skipped":
		return quiet("left out")
	}
	return quiet("waits")
}

// OneUpdate is the one that the page is about.
func (p *page) OneUpdate() (*updateView, error) {
	u, err := get[api.Update](p, p.one("/v1/updates/%s", "update"))
	return &updateView{u}, err
}

// Past are the updates that have ended, the newest first.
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

// Result is how the update ended.
func (u updateView) Result() sign {
	if n := u.Done(); n < len(u.Hosts) {
		return severe(api.Minor, fmt.Sprintf("%d of %s", n, plural(len(u.Hosts), "host")))
	}
	return good(plural(len(u.Hosts), "host"))
}

// Took is how long it lasted.
func (u updateView) Took() string {
	if u.Finished.IsZero() {
		return ""
	}
	return span(u.Finished.Sub(u.Started))
}

// shelved is a release in the site's depot.
type shelved struct {
	api.Release
	On   int  // hosts that run it
	Free bool // the site can be updated to it now
}

// Releases are those in the site's depot, the newest first.
func (p *page) Releases() ([]shelved, error) {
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
	var out []shelved
	for _, r := range releases {
		s := shelved{Release: r}
		older, others := false, 0
		for _, h := range hosts {
			switch running := h.Software.Running; {
			case h.Phase != api.InService || running == nil:
			case running.Digest == r.Digest:
				s.On++
			case running.Name == r.Name:
				others++
				older = older || r.Version.Compare(running.Version) < 0
			}
		}
		s.Free = update == nil && others > 0 && !older
		out = append(out, s)
	}
	return out, nil
}

// Kernel is the kernel of a release that a host runs; empty: not known. Hosts do not report it, but the depot has it.
func (p *page) Kernel(running *api.Release) string {
	if running == nil {
		return ""
	}
	releases, _ := list[api.Release](p, "/v1/releases") // the host is shown without
	if i := slices.IndexFunc(releases, func(r api.Release) bool { return r.Digest == running.Digest }); i >= 0 {
		return releases[i].Kernel
	}
	return running.Kernel
}

func join(parts []string) string { return strings.Join(parts, ", ") }
