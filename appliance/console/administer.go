package console

import (
	"cmp"
	"fmt"
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/api/hold"
)

// forced returns a request that overrides blockers.
func forced(*page) any { return api.AdminRequest{Force: true} }

// typed returns the name that confirms a destructive action, and the user's input without the spaces that phones add.
func (p *page) typed() (want, got string) {
	if p.request.PathValue("vm") != "" {
		vm, _ := p.VM() // after an error, the effect has failed too
		want = vm.Name
	} else if p.request.PathValue("backup") != "" {
		if b, err := p.DataBackup(); err == nil { // otherwise the effect has failed too
			want = b.ItemName()
		}
	} else if name := p.request.PathValue("application"); name != "" {
		want = name
	} else if p.request.PathValue("host") == "" {
		want = p.SiteName()
	} else if h, err := p.Host(); err == nil { // otherwise the effect has failed too
		want = h.Name
	}
	return want, strings.TrimSpace(p.request.PostFormValue("typed"))
}

// precheck adds the blockers that a dry run finds for the page's host. Blockers that can be overridden link to a page
// of their own, on which force is true.
func (e *effect) precheck(p *page, request string, force bool) error {
	var answer api.AdminResult
	path := p.pathFor("/v1/hosts/%s/", "host") + request
	dry := api.AdminRequest{Force: force, DryRun: true} // force matters if a lock is already pending
	if err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, path, dry, &answer); err != nil {
		return err
	}
	e.addBlockers(p, request, answer.Blockers, force)
	return nil
}

func (e *effect) addBlockers(p *page, request string, blockers []api.Blocker, force bool) {
	final := false
	for _, o := range blockers {
		final = final || o.Final
		if force && !o.Final {
			e.Warnings = append(e.Warnings, o.Reason)
		} else {
			e.Blockers = append(e.Blockers, o.Reason)
		}
	}
	if len(e.Blockers) > 0 && !final {
		e.ForcePath = p.pathFor("/hosts/%s/", "host") + request + "/force"
	}
}

// checkRisk adds the reasons that the site needs a host now, as roost host restart does: its quorum, which only a
// forced request may break, or an alarm. Lock and shutdown use [effect.precheck] instead.
func (e *effect) checkRisk(p *page, h hostView, request string, force bool) error {
	alarms, err := list[*api.Alarm](p, "/v1/alarms?all=true&holds=all")
	if err != nil {
		return err
	}
	views, err := p.Hosts()
	if err != nil {
		return err
	}
	hosts := make([]*api.Host, len(views))
	for i := range views {
		hosts[i] = views[i].Host
	}
	if held := hold.Of(alarms, hosts, nil).On(h.Host); held.HoldsAll() {
		e.Warnings = append(e.Warnings, "the site needs it now because of "+held.String())
	}
	var status api.SiteStatus
	err = p.console.config.API.Call(p.ctx, p.session, http.MethodGet, "/v1/site/status", nil, &status)
	if err != nil || status.Store == nil {
		return nil // only the active controller has the status; it checks the request in any case
	}
	var votes []*api.Member
	for _, v := range status.Store.Members {
		votes = append(votes, &v)
	}
	e.addRisk(p, cmp.Or(h.QuorumRisk(hosts, votes), h.DataRisk(hosts)), request, force)
	return nil
}

// addRisk adds a risk, if there is one, that blocks a request for the page's host unless it is forced.
func (e *effect) addRisk(p *page, risk, request string, force bool) {
	switch {
	case risk == "":
	case force:
		e.Warnings = append(e.Warnings, risk)
	default:
		e.Blockers = append(e.Blockers, risk)
		e.ForcePath = p.pathFor("/hosts/%s/", "host") + request + "/force"
	}
}

func lockEffect(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Effects: []string{"no new pods or VMs start on " + h.Name},
		Stays:   []string{h.Name + " keeps reporting and receiving updates"},
		Undo:    "Unlock it at any time.",
	}
	e.addEvictions(h)
	return e, e.precheck(p, "lock", false)
}

func forceLockEffect(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Effects: []string{
			"pods on " + h.Name + " are terminated immediately, ignoring disruption budgets",
			"its VMs are shut down until it is unlocked",
		},
		Lost:  []string{"pods that no controller recreates elsewhere"},
		Stays: []string{h.Name + " keeps reporting and receiving updates"},
		Undo:  "Unlock it at any time. Lost pods are not restored.",
	}
	e.addEvictions(h)
	return e, e.precheck(p, "lock", true)
}

// diskMoveEffect describes the move of a host's local disks to Ceph, with its forecast.
func diskMoveEffect(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	var answer api.AdminResult
	path := p.pathFor("/v1/hosts/%s/move-disks", "host")
	dry := api.AdminRequest{DryRun: true}
	if err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, path, dry, &answer); err != nil {
		return nil, err
	}
	e := &effect{
		Effects: []string{h.Name + " is locked during the copy, and its VMs with local disks are down"},
		Undo:    "Unlock it to cancel the copy. Disks that have moved do not move back.",
	}
	if f := answer.Forecast; f != nil {
		e.Effects = append(e.Effects,
			fmt.Sprintf("the disks need up to %d GiB, and Ceph has room for %d GiB", f.Bytes>>30, f.Free>>30),
			fmt.Sprintf("the copy takes about %d min at 100 MB/s", f.Seconds/60+1))
	}
	e.addEvictions(h)
	e.addBlockers(p, "move-disks", answer.Blockers, force)
	return e, nil
}

// addEvictions adds the workloads that a lock evicts.
func (e *effect) addEvictions(h hostView) {
	if h.Stop == nil {
		e.Stops = []string{"unknown: the host has not reported its workloads"}
		return
	}
	for _, workload := range h.Stop.Workloads {
		e.Stops = append(e.Stops, workload+", to be evicted")
	}
	e.Stops = append(e.Stops, h.Stop.Pinned...)
}

func shutdownEffect(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Effects: []string{h.Name + " shuts down gracefully and powers off"},
		Undo:    "Power it on at the machine or through its BMC. It rejoins automatically.",
	}
	if h.Personality.RunsControlPlane() {
		e.Effects = append(e.Effects, "if this controller serves this page, the page disconnects")
	}
	return e.addRestartImpact(h), e.precheck(p, "shutdown", force)
}
