package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"roost/appliance/api"
)

// SiteStatus returns the status of the store and the backups, which only the active controller has.
func (p *page) SiteStatus() (*api.SiteStatus, error) {
	return get[api.SiteStatus](p, "/v1/site/status")
}

// quorum is the data of the Controllers page.
type quorum struct {
	Verdict      badge
	Detail       string
	Members      []memberView
	SinglePoints []string
	UPS          *api.UPSStatus
}

// memberView is a member of the store.
type memberView struct {
	api.Member
	Role      badge
	Candidate bool // the member can be asked to become active
}

// Quorum returns the controllers and the fault tolerance of the site's store.
func (p *page) Quorum() (*quorum, error) {
	status, err := p.SiteStatus()
	if err != nil {
		return nil, err
	}
	store := cmp.Or(status.Store, &api.StoreStatus{})
	out := &quorum{UPS: status.UPS}
	voters := 0
	reachable := 0
	for _, m := range store.Members {
		out.Members = append(out.Members, viewMember(m, store.Active))
		if m.State == api.Voter {
			voters++
			if m.UnreachableSince.IsZero() {
				reachable++
			}
		}
	}
	slices.SortFunc(out.Members, func(a, b memberView) int { return strings.Compare(a.Name, b.Name) })
	if voters > 1 {
		out.Detail = fmt.Sprintf("%d of %d voters are reachable; a quorum needs %d. ", reachable, voters, voters/2+1)
	}
	out.Detail += sentence(store.Reason)
	switch {
	case status.Stale:
		out.Verdict = severe(api.Critical, "The site has no quorum.")
		out.Detail += " Hosts keep running. Power on any controller that is off, or check its network. " +
			"If they are lost for good, run roost site recover-quorum."
	case len(store.Members) < 2:
		out.Verdict = quiet("The site has one controller.")
		out.Detail = "While it is off, workloads on other hosts keep running, but the site cannot be changed. " +
			"Three voters tolerate the loss of one."
	case store.Fragile:
		out.Verdict = severe(api.Minor, "The site cannot tolerate the loss of another controller.")
	default:
		out.Verdict = good("The site tolerates the loss of any one controller.")
	}
	// The Services page covers the components.
	out.SinglePoints = status.Unreplicated
	return out, nil
}

func viewMember(m api.Member, active string) memberView {
	v := memberView{Member: m}
	switch {
	case !m.UnreachableSince.IsZero():
		v.Role = severe(api.Major, "unreachable")
	case m.Host == active:
		v.Role = good("active")
	case m.State != api.Voter:
		v.Role = busy(cmp.Or(string(m.State), "waiting"))
	case m.Witness:
		v.Role = quiet("witness")
	default:
		v.Role = quiet("standby")
		v.Candidate = active != ""
	}
	return v
}

// ActiveController returns the name of the active controller, or "".
func (p *page) ActiveController() string {
	hosts, _ := p.Hosts() // the status reports an error
	if i := slices.IndexFunc(hosts, func(h hostView) bool { return h.Active }); i >= 0 {
		return hosts[i].Name
	}
	return ""
}

// ActiveURL returns the URL of the active controller if this one is a standby, and otherwise "".
func (p *page) ActiveURL() string {
	var problem *api.Problem
	if _, err := p.SiteStatus(); errors.As(err, &problem) && problem.Kind == api.Misdirected {
		return problem.Controller
	}
	return ""
}

// onStandby words a standby's redirection for a user who only reads, because the API describes each as a refused
// change. It returns other problems unchanged.
func (p *page) onStandby(problem *api.Problem) *api.Problem {
	if problem.Kind != api.Misdirected || problem.Controller == "" || p.request.Method != http.MethodGet {
		return problem
	}
	out := *problem
	out.Detail = "this controller is a standby, and only the active controller can show this"
	return &out
}

func handoverAction() action {
	const call = "/v1/site/handover"
	return action{
		path: "/controllers/{host}/handover", title: "Hand over to {host}", verb: "roost site handover {host}",
		back: "/controllers", call: call,
		body: func(p *page) any { return api.Handover{Host: p.request.PathValue("host")} },
		effect: func(p *page) (*effect, error) {
			var h api.Handover
			err := p.post(call, api.Handover{Host: p.request.PathValue("host"), Check: true}, &h)
			switch {
			case api.Conflict.In(err), api.NotFound.In(err):
				return &effect{Blockers: []string{p.problem(err).Detail}}, nil
			case err != nil:
				return nil, err
			case h.Host == h.From:
				return &effect{Blockers: []string{h.Host + " is already active"}}, nil
			}
			return &effect{
				Effects: []string{
					h.Host + " becomes the active controller, and " + h.From + " a standby",
					"a browser at the site's address reconnects; at the address of " + h.From + ", it can only read",
				},
				Stops: []string{"changes to the site, for a few seconds"},
				Stays: []string{"all workloads keep running"},
				Undo:  "Hand over to " + h.From + ".",
			}, nil
		},
	}
}
