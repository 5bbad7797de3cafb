package console

import (
	"net/http"
	"strings"

	"roost/appliance/api"
	"roost/appliance/fault/hold"
)

// forced is the request that overrides what speaks against it.
func forced(*page) any { return api.Administration{Force: true} }

// typed returns the name that is to be typed before something is lost, and what was typed. Phones add spaces.
func (p *page) typed() (want, got string) {
	if h, err := p.Host(); err == nil { // else its effect was not known either
		want = h.Name
	}
	return want, strings.TrimSpace(p.request.PostFormValue("typed"))
}

// object asks the site what speaks against a request for the host that the page is about. What can be overridden has a
// page of its own, where force is true.
func (e *effect) object(p *page, request string, force bool) error {
	var answer api.Administered
	path := p.one("/v1/hosts/%s/", "host") + request
	dry := api.Administration{Force: force, DryRun: true} // a host that waits for its lock is asked about another one
	if err := p.console.config.API.Call(p.ctx, p.who, http.MethodPost, path, dry, &answer); err != nil {
		return err
	}
	final := false
	for _, o := range answer.Objections {
		final = final || o.Final
		if force && !o.Final {
			e.Doubts = append(e.Doubts, o.Reason)
		} else {
			e.Against = append(e.Against, o.Reason)
		}
	}
	if len(e.Against) > 0 && !final {
		e.Anyway = p.one("/hosts/%s/", "host") + request + "/force"
	}
	return nil
}

// risk adds why the site cannot do without a host now, as roost host restart does: its quorum, which only a forced
// request may break, or an alarm. To lock a host or to switch it off, [effect.object] asks the site.
func (e *effect) risk(p *page, h hostView, request string, force bool) error {
	alarms, err := list[*api.Alarm](p, "/v1/alarms?all=true")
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
		e.Doubts = append(e.Doubts, "the site cannot do without it now, because of "+held.String())
	}
	var status api.SiteStatus
	err = p.console.config.API.Call(p.ctx, p.who, http.MethodGet, "/v1/site/status", nil, &status)
	if err != nil || status.Store == nil {
		return nil // only the active controller has the status; it checks the request in any case
	}
	var votes []*api.Vote
	for _, v := range status.Store.Members {
		votes = append(votes, &v)
	}
	switch risk := h.QuorumRisk(hosts, votes); {
	case risk == "":
	case force:
		e.Doubts = append(e.Doubts, risk)
	default:
		e.Against, e.Anyway = append(e.Against, risk), p.one("/hosts/%s/", "host")+request+"/force"
	}
	return nil
}

func locking(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Happens: []string{"no new pods and virtual machines start on " + h.Name},
		Stays:   []string{h.Name + " goes on reporting, and gets updates"},
		Undo:    "Unlock it at any time.",
	}
	e.leaving(h)
	return e, e.object(p, "lock", false)
}

func lockingAtOnce(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Happens: []string{
			"pods on " + h.Name + " end at once, whatever their disruption budgets say",
			"its virtual machines are shut down until it is unlocked",
		},
		Lost:  []string{"pods that nothing starts again elsewhere"},
		Stays: []string{h.Name + " goes on reporting, and gets updates"},
		Undo:  "Unlock it at any time. Pods that were lost do not come back.",
	}
	e.leaving(h)
	return e, e.object(p, "lock", true)
}

// leaving fills in what must go when a host is locked.
func (e *effect) leaving(h hostView) {
	if h.Stop == nil {
		e.Stops = []string{"not known: the release on this host does not report what runs there"}
		return
	}
	for _, load := range h.Stop.Loads {
		e.Stops = append(e.Stops, load+", which must leave")
	}
}

func switchingOff(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{
		Happens: []string{h.Name + " stops everything in order, and switches itself off"},
		Undo:    "Somebody must switch it on, at the machine or through its management controller. It returns by itself.",
	}
	if h.Personality.RunsControlPlane() {
		e.Happens = append(e.Happens, "if this controller serves this page, the page stops with it")
	}
	return e.stopping(h), e.object(p, "shutdown", force)
}

func forgetting(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Phase == api.Discovered && !h.IsFormer() {
		return &effect{
			Happens: []string{h.Name + " leaves the list"},
			Undo:    "If the machine is on and still looks for a site, it asks to join again by itself.",
		}, nil
	}
	e := &effect{
		Happens: []string{h.Name + " has no access to the site any more. It gets no updates, and nobody hears when it fails"},
		Lost:    []string{"what the site knows of it: its own settings, its hardware, and its place here"},
		Stays:   []string{"what is on its disks: nothing is wiped"},
		Undo:    "Let it start from the network, and approve it as a new machine. It is installed again.",
	}
	if h.Availability != api.Offline {
		e.Stops = []string{
			"nothing by itself: what runs there goes on without the site. Lock the host first, then switch it off",
		}
	}
	if h.Stop != nil {
		for _, data := range h.Stop.Unreachable {
			e.Lost = append(e.Lost, "the way to "+data+", while the host is away")
		}
	}
	return e, p.keeps(h, e)
}

// keeps says why a controller cannot be forgotten. The site looks again when it is asked, and knows more.
func (p *page) keeps(h hostView, e *effect) error {
	if !h.Personality.RunsControlPlane() || h.Phase != api.InService {
		return nil
	}
	hosts, err := p.Hosts()
	if err != nil {
		return err
	}
	others := 0
	for _, o := range hosts {
		if o.ID != h.ID && o.Phase == api.InService && o.Personality.RunsControlPlane() {
			others++
		}
	}
	switch {
	case others == 0:
		e.Against = []string{"it is the only controller of this site"}
	case h.HoldsComponents() && len(h.Components) > 0:
		e.Against = []string{"control planes of the site's services run on it, and on no other controller"}
	}
	return nil
}
