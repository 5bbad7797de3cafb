package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// rollout returns the request for an update to the release NAME:VERSION in the URL, on the hosts in the URL or on all.
func rollout(p *page, dry bool) *api.Update {
	canary, soak, _ := canaryOptions(p) // the effect reports the error
	return &api.Update{
		Release: selectedRelease(p), Only: p.request.URL.Query()["host"], DryRun: dry,
		Now: p.Query("now") != "", Canary: canary, SoakSeconds: int(soak / time.Second),
		NoWayBack: p.Query("no-way-back") != "",
	}
}

// selectedRelease returns the release NAME:VERSION in the URL.
func selectedRelease(p *page) api.Release {
	name, version, _ := strings.Cut(p.request.PathValue("release"), ":")
	return api.Release{Name: name, Version: images.Version(version)}
}

// canaryOptions returns the number of canaries and the soak in the URL. Invalid ones are -1, which the site refuses.
func canaryOptions(p *page) (canary int, soak time.Duration, ok bool) {
	canary, errCanary := strconv.Atoi(cmp.Or(p.Query("canary"), "0"))
	soak, errSoak := time.ParseDuration(cmp.Or(p.Query("soak"), "0"))
	if errCanary != nil || errSoak != nil || canary < 0 || soak < 0 || soak > api.MaxSoak {
		return -1, -time.Second, false
	}
	return canary, soak, true
}

// startVerb returns the command that makes the same request.
func startVerb(want *api.Update) string {
	verb := "roost update start {release}"
	if len(want.Only) > 0 {
		verb += " --only " + strings.Join(want.Only, ",")
	}
	if want.Canary > 0 {
		verb += " --canary " + strconv.Itoa(want.Canary)
	}
	if want.SoakSeconds > 0 {
		verb += " --soak " + want.Soak().String()
	}
	if want.Now {
		verb += " --now"
	}
	if want.NoWayBack {
		verb += " --no-way-back"
	}
	return verb
}

// schedule describes when each host of a plan starts, and how long it takes.
func schedule(plan *api.Update, now time.Time) (lines []string) {
	for _, h := range plan.Hosts {
		if h.ExpectedStart.IsZero() {
			continue
		}
		if h.Canary {
			h.Name += ", a canary,"
		}
		lines = append(lines, fmt.Sprintf("%s starts at about %s, and takes about %d min",
			h.Name, zonedTime(h.ExpectedStart, now), h.Expected()/time.Minute))
	}
	return lines
}

// zonedTime is like [shortTime], and names the time zone, which may differ from the user's.
func zonedTime(t, now time.Time) string {
	if t.Local().Format(time.DateOnly) == now.Local().Format(time.DateOnly) {
		return t.Local().Format("15:04 MST")
	}
	return t.Local().Format("Mon 2 Jan 15:04 MST")
}

func startEffect(p *page) (*effect, error) {
	var plan api.Update
	want := rollout(p, true)
	if p.request.URL.Query().Has("some") && len(want.Only) == 0 {
		return &effect{Blockers: []string{"no host is selected"}}, nil
	}
	if _, _, ok := canaryOptions(p); !ok {
		return &effect{Blockers: []string{"enter a number of canaries, and a soak such as 30m or 2h, up to 168h"}}, nil
	}
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, "/v1/updates", want, &plan)
	if problem := (*api.Problem)(nil); api.Conflict.In(err) && errors.As(err, &problem) {
		// other hosts may be eligible
		return &effect{Blockers: slices.DeleteFunc([]string{problem.Detail, problem.Hint}, empty)}, nil
	}
	if err != nil {
		return nil, err
	}
	p.route.verb = startVerb(want)
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Warnings: plan.Notes, Schedule: schedule(&plan, p.now),
		Undo: "Abort the update at any time. Updated hosts can be rolled back individually.",
	}
	if plan.UpgradesCeph {
		e.Undo = "Undo the update before you finish the upgrade of Ceph. Afterwards it cannot be undone."
		if !want.NoWayBack {
			query := p.request.URL.Query()
			query.Set("no-way-back", "yes")
			e.Blockers = []string{"the release has a new major version of Ceph; read the warnings first"}
			e.ForcePath = p.request.URL.EscapedPath() + "?" + query.Encode()
		}
	}
	for _, planned := range plan.Hosts {
		text := planned.Name + " restarts"
		if planned.Note != "" {
			text += ": " + planned.Note
		}
		e.Effects = append(e.Effects, text)
		for _, h := range hosts {
			if h.ID != planned.Host {
				continue
			}
			stop := (&effect{}).addRestartImpact(h)
			for _, what := range stop.Stops {
				e.Stops = append(e.Stops, h.Name+": "+what)
			}
			for _, what := range stop.Lost {
				e.Lost = append(e.Lost, h.Name+": "+what)
			}
		}
	}
	if len(plan.LeftOut) > 0 {
		e.Effects = append(e.Effects, "hosts that run another recipe are skipped: "+plan.LeftOutNames())
	}
	e.Effects = append(e.Effects, "a host that fails its health checks rolls back automatically, and the update stops")
	if plan.Canary > 0 {
		e.Effects = append(e.Effects, fmt.Sprintf("after %s, the update waits for %s; a new alarm or a restart on "+
			"a canary stops it", plural(plan.Canary, "host"), plan.Soak()))
	}
	if text := interruption(&plan, hosts); text != "" {
		e.Effects = append(e.Effects, text)
	}
	return e, nil
}

func empty(text string) bool { return text == "" }

// choice is a host that can be selected for an update.
type choice struct {
	Name, Runs string
	Chosen     bool
}

// Choices returns the hosts that can be updated, with those in the URL selected.
func (p *page) Choices() ([]choice, error) {
	hosts, err := p.Hosts()
	if err != nil {
		return nil, err
	}
	only := p.request.URL.Query()["host"]
	var out []choice
	for _, h := range hosts {
		if h.Phase == api.InService {
			out = append(out, choice{h.Name, h.Running(), slices.Contains(only, h.Name)})
		}
	}
	return out, nil
}
