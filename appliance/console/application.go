package console

import (
	"cmp"
	"slices"
	"strconv"

	"roost/appliance/api"
)

const (
	applicationsPath = "/workloads/applications"
	applicationPath  = applicationsPath + "/{application}"
	applicationCall  = "/v1/applications/{application}"
)

func applicationRoutes() []route {
	return []route{
		{
			path: applicationsPath, title: "Applications", tab: "Applications", template: "applications",
			verb: "roost app list", call: "/v1/applications",
			keywords: "helm charts",
		},
		{path: applicationPath, template: "application", verb: "roost app show {application}", call: applicationCall},
	}
}

func applicationActions() []action {
	return []action{
		{
			path: applicationPath + "/rollback", title: "Roll back {application}",
			verb: "roost app rollback {application}",
			back: applicationPath, call: applicationCall + "/rollback", effect: applicationRollbackEffect,
			body: func(p *page) any {
				revision, _ := strconv.ParseInt(p.request.URL.Query().Get("revision"), 10, 64) // it is optional
				return api.ApplicationRollback{Revision: revision}
			},
		},
		{
			path: applicationPath + "/retry", title: "Install {application} again",
			verb: "roost app retry {application}",
			back: applicationPath, call: applicationCall + "/retry", effect: applicationRetryEffect,
		},
		{
			path: applicationPath + "/snapshots/{snapshots}/restore", title: "Return {application} to its snapshots",
			verb: "roost app restore {application} {snapshots}", back: applicationPath,
			call: applicationCall + "/restore", typed: true, effect: applicationRestoreEffect,
			body: func(p *page) any {
				return api.ApplicationRestore{Snapshots: p.request.PathValue("snapshots"), DiscardWrites: true}
			},
		},
	}
}

// applicationView is an application with its presentation.
type applicationView struct{ *api.Application }

// Badge returns the state.
func (a applicationView) Badge() badge {
	switch word := string(a.State); {
	case a.State == api.ApplicationReady:
		return good(word)
	case a.State == api.ApplicationWaiting:
		return pending(word)
	case a.IsChanging():
		return busy(word)
	case a.Running == nil || a.Unready != "":
		return severe(api.Major, word)
	default:
		return severe(api.Minor, word)
	}
}

// Applications returns the site's applications.
func (p *page) Applications() (views []applicationView, err error) {
	all, err := get[api.Applications](p, "/v1/applications")
	if err != nil {
		return nil, err
	}
	for i := range all.Items {
		views = append(views, applicationView{&all.Items[i]})
	}
	return views, nil
}

// Application returns the application that the URL names.
func (p *page) Application() (applicationView, error) {
	a, err := get[api.Application](p, p.pathFor("/v1/applications/%s", "application"))
	return applicationView{a}, err
}

func applicationRollbackEffect(p *page) (*effect, error) {
	a, err := p.Application()
	if err != nil {
		return nil, err
	}
	to := a.RollbackTarget
	if to == nil {
		return &effect{Blockers: []string{"no other version of it has run at this site"}}, nil
	}
	return &effect{
		Effects: []string{"the configuration returns to version " + to.String() + ", with the values and secrets of " +
			"revision " + strconv.FormatInt(to.Revision, 10)},
		Stays: []string{"the data in its claims"},
		Undo:  "Restore the present revision of the configuration.",
	}, nil
}

func applicationRetryEffect(p *page) (*effect, error) {
	a, err := p.Application()
	if err != nil {
		return nil, err
	}
	return &effect{
		Effects: []string{"Helm installs version " + a.Desired.String() + " once more, and runs its hooks"},
		Stays:   []string{"the data in its claims"},
		Undo:    "The site rolls it back if it does not become ready.",
	}, nil
}

func applicationRestoreEffect(p *page) (*effect, error) {
	a, err := p.Application()
	if err != nil {
		return nil, err
	}
	i := slices.IndexFunc(a.Snapshots, func(s api.ApplicationSnapshots) bool {
		return s.ID == p.request.PathValue("snapshots")
	})
	if i < 0 {
		return nil, api.NotFound.Errorf("cannot find these snapshots of %s", a.Name)
	}
	s := a.Snapshots[i]
	e := &effect{
		Stops: []string{a.Name + ", until its claims are replaced"},
		Lost:  []string{"everything that was written to " + join(s.Claims) + " after the snapshots " + s.ID},
		Undo:  "Only a backup of data can bring those writes back.",
	}
	if a.Running == nil || cmp.Or(s.Package, a.Running.Package) != a.Running.Package {
		e.Blockers = []string{"the snapshots have the data of another version; roll back to that first"}
	}
	return e, nil
}
