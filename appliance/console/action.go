package console

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/console/web"
)

// action is a button that makes one API call, by default a POST to the same path below /v1. An action with an effect
// has a confirmation page at its path.
type action struct {
	path   string // pattern of [http.ServeMux]
	title  string // a verb and its object, such as Restart worker-0
	verb   string // equivalent roost command
	back   string // page to return to afterward
	call   string // API path, if it differs
	method string // API method; empty: POST
	form   string // template of the form fields; may be empty
	role   string // role that it needs; empty: operator
	typed  bool   // the action is destructive, so the user must type the name of the VM, item, host or site

	vmOperators bool // the operators of its VM may use it, too

	body   func(*page) any
	check  func(*page) error            // validates the form before the call; may be nil
	effect func(*page) (*effect, error) // nil: no confirmation, because the action is easily undone
}

func actions() []action {
	groups := slices.Concat(forgetActions(), powerActions(), bmcActions(), groupActions(), followActions(),
		receiverActions(), operatorActions(), releaseActions(), skipActions(), stageActions(), vmActions(),
		dataBackupActions(), encryptionActions(), secretActions(), applicationActions())
	return append(groups, []action{
		handoverAction(),
		hostRestoreAction(),
		despiteAction(),
		repairAction(),
		cancelOperationAction(),
		deleteImageAction(),
		verifyAction(),
		undoAction(),
		fenceAction(),
		forceFenceAction(),
		siteShutdownAction(),
		fullRatioAction(),
		cephUpgradeAction(),
		cephRepairAction(),
		{
			path: "/hosts/{host}/approve", title: "Approve {host}",
			verb: "roost host approve {host} --personality worker",
			back: "/hosts", form: "approval", body: approval, effect: approveEffect,
		},
		{
			path: "/hosts/{host}/restart", title: "Restart {host}", verb: "roost host restart {host}",
			back: "/hosts/{host}", body: emptyBody,
			effect: func(p *page) (*effect, error) { return restartEffect(p, false) },
		},
		{
			path: "/hosts/{host}/restart/force", title: "Force restart of {host}",
			verb: "roost host restart {host} --force", back: "/hosts/{host}",
			call: "/v1/hosts/{host}/restart?force=true", typed: true, body: emptyBody,
			effect: func(p *page) (*effect, error) { return restartEffect(p, true) },
		},
		{
			path: "/hosts/{host}/lock", title: "Lock {host}", verb: "roost host lock {host}",
			back: "/hosts/{host}", body: emptyBody, effect: lockEffect,
		},
		{
			path: "/hosts/{host}/lock/force", title: "Force lock of {host}", verb: "roost host lock {host} --force",
			back: "/hosts/{host}", call: "/v1/hosts/{host}/lock", typed: true, body: forced, effect: forceLockEffect,
		},
		{path: "/hosts/{host}/unlock", verb: "roost host unlock {host}", back: "/hosts/{host}", body: emptyBody},
		{
			path: "/hosts/{host}/move-disks", title: "Move the disks of {host} to Ceph",
			verb: "roost openstack move-disks {host}", back: "/hosts/{host}", body: emptyBody,
			effect: func(p *page) (*effect, error) { return diskMoveEffect(p, false) },
		},
		{
			path: "/hosts/{host}/move-disks/force", title: "Force the move of the disks of {host}",
			verb: "roost openstack move-disks {host} --force", back: "/hosts/{host}",
			call: "/v1/hosts/{host}/move-disks", typed: true, body: forced,
			effect: func(p *page) (*effect, error) { return diskMoveEffect(p, true) },
		},
		{
			path: "/hosts/{host}/shutdown", title: "Shut down {host}", verb: "roost host shutdown {host}",
			back: "/hosts/{host}", body: emptyBody,
			effect: func(p *page) (*effect, error) { return shutdownEffect(p, false) },
		},
		{
			path: "/hosts/{host}/shutdown/force", title: "Force shutdown of {host}",
			verb: "roost host shutdown {host} --force", back: "/hosts/{host}", call: "/v1/hosts/{host}/shutdown",
			typed: true, body: forced, effect: func(p *page) (*effect, error) { return shutdownEffect(p, true) },
		},
		{
			path: "/hosts/{host}/rollback", title: "Roll back {host}", verb: "roost host rollback {host}",
			back: "/hosts/{host}", effect: func(p *page) (*effect, error) { return rollbackEffect(p, false) },
		},
		{
			path: "/hosts/{host}/rollback/force", title: "Force rollback of {host}",
			verb: "roost host rollback {host} --force", back: "/hosts/{host}",
			call: "/v1/hosts/{host}/rollback?force=true", typed: true,
			effect: func(p *page) (*effect, error) { return rollbackEffect(p, true) },
		},
		{path: "/hosts/{host}/clear", verb: "roost host clear {host}", back: "/hosts/{host}", body: emptyBody},
		{
			path: "/alarms/{alarm}/acknowledge", verb: "roost alarm acknowledge {alarm}", back: "/alarms/{alarm}",
			body: func(p *page) any { return api.Annotation{Note: p.Entered("note")} }, check: checkOccurrence,
		},
		{
			path: "/alarms/{alarm}/shelve", verb: "roost alarm shelve {alarm} --for 8h", back: "/alarms/{alarm}",
			body: func(p *page) any {
				return api.Annotation{Note: p.Entered("note"), Until: p.now.Add(8 * time.Hour)}
			},
			check: checkOccurrence,
		},
		{path: "/alarms/{alarm}/unshelve", verb: "roost alarm unshelve {alarm}", back: "/alarms/{alarm}"},
		{path: "/alarms/{alarm}/clear", verb: "roost alarm clear {alarm}", back: "/alarms", check: checkOccurrence},
		{
			path: "/releases/{release}/start", title: "Update to {release}", verb: "roost update start {release}",
			back: "/updates", call: "/v1/updates", form: "hosts",
			body: func(p *page) any { return rollout(p, false) }, effect: startEffect,
		},
		{
			path: "/updates/{update}/pause", title: "Pause the update", verb: "roost update pause {update}",
			back: "/updates", effect: pauseEffect,
		},
		{
			path: "/updates/{update}/resume", title: "Resume the update", verb: "roost update resume {update}",
			back: "/updates", effect: resumeEffect,
		},
		{
			path: "/updates/{update}/abort", title: "Abort the update", verb: "roost update abort {update}",
			back: "/updates", effect: abortEffect,
		},
		{
			path: "/services/ceph/rebuild", title: "Rebuild the monitors of Ceph", verb: "roost ceph rebuild",
			back: "/services/ceph", call: "/v1/ceph/rebuild", role: "admin", body: rebuildBody, effect: rebuildEffect,
		},
		{
			path: "/configuration/{revision}/restore", title: "Restore revision {revision}",
			verb: "roost site config restore {revision}", back: "/configuration",
			call: restoreCall, effect: restoreEffect,
		},
	}...)
}

// request returns the body of the API call, or nil.
func (a action) request(p *page) any {
	if a.body == nil {
		return nil
	}
	return a.body(p)
}

// Entered returns the submitted value of a form field, or "".
func (p *page) Entered(field string) string { return p.request.PostFormValue(field) }

func emptyBody(*page) any { return struct{}{} }

// effect describes the expected consequences of an action.
type effect struct {
	Blockers  []string // reasons that it cannot run now; the button is then hidden
	ForcePath string   // page of the forced variant; may be empty
	Warnings  []string // blockers that this action overrides, and other risks
	Compare   []string // checks for the user to make first
	WaitsFor  []string // work that the action waits for
	Effects   []string
	Stops     []string
	Lost      []string
	Stays     []string
	Undo      string

	Schedule []string `json:"-"` // expected times; they change with the clock, so the seal omits them
}

// seal identifies an effect together with the options in the URL, and with the host or VM that now has the name in the
// path. The form submits it, so that the user confirms exactly what was displayed.
func (p *page) seal(e *effect) string {
	vm := ""
	if p.request.PathValue("vm") != "" {
		found, _ := p.VM() // the effect reports the error
		vm = found.ID
	}
	return web.Seal(e, p.request.URL.Query(), p.hostID(), vm)
}

// confirmation is the data of a confirmation page.
type confirmation struct {
	*effect
	Digest   string
	Changed  bool // the effect changed since it was last displayed
	Back     string
	Form     string
	Type     string // text that the user must type; may be empty
	Mistyped bool   // the user typed something else

	Refused *api.Problem // the API's error for the submitted form; may be nil
}

// confirm serves the confirmation page of an action.
func (c *Console) confirm(a action) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if who := c.requireSession(w, r); who != nil {
			c.writeConfirmation(w, r, c.page(r, who, a.route()), a, confirmation{})
		}
	})
}

func (a action) route() route {
	section := "Site"
	for _, s := range sections() {
		if a.back == s.Path() || strings.HasPrefix(a.back, s.Path()+"/") {
			section = s.Name
		}
	}
	call := cmp.Or(a.call, "/v1"+a.path)
	return route{
		section: section, title: a.title, verb: a.verb, call: call, method: cmp.Or(a.method, http.MethodPost),
		vmOperators: a.vmOperators,
	}
}

// writeConfirmation renders the confirmation page. Only Changed and Refused are read from q.
func (c *Console) writeConfirmation(w http.ResponseWriter, r *http.Request, p *page, a action, q confirmation) {
	if err := p.permitted(cmp.Or(a.role, "operator"), a.request(p)); err != nil {
		c.fail(w, r, p.session, err) // fail before the user reads and fills in the form
		return
	}
	e, err := a.effect(p)
	if err != nil {
		c.fail(w, r, p.session, err)
		return
	}
	// Display a release as NAME VERSION.
	p.route.title = p.fill(a.title, func(name string) string { return strings.Replace(name, ":", " ", 1) })
	q.effect = e
	q.Digest = p.seal(e)
	q.Back = p.fill(a.back, escape)
	q.Form = a.form
	if a.typed {
		got := ""
		q.Type, got = p.typed()
		q.Mistyped = r.Method == http.MethodPost && !q.Changed && got != q.Type
	}
	p.Data = q
	status := http.StatusOK
	switch {
	case q.Changed:
		status = http.StatusConflict
	case q.Refused != nil:
		status = max(q.Refused.Status, http.StatusBadRequest)
	case q.Mistyped:
		status = http.StatusBadRequest
	}
	c.write(w, r, status, p, "confirm.html")
}

// perform runs an action and redirects to the page that shows its result.
func (c *Console) perform(a action) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := c.requireSession(w, r)
		if who == nil {
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, 192<<10) // for the encoded user data of a VM
		p := c.page(r, who, a.route())
		if role := cmp.Or(a.role, "operator"); !p.admits(role) {
			c.fail(w, r, who, p.denied(role))
			return
		}
		if a.effect != nil {
			if e, err := a.effect(p); err != nil || !web.Confirms(r, p.seal(e)) {
				c.writeConfirmation(w, r, p, a, confirmation{Changed: err == nil})
				return
			}
			if want, got := p.typed(); a.typed && got != want {
				c.writeConfirmation(w, r, p, a, confirmation{})
				return
			}
		}
		err := a.submit(p)
		if err != nil && a.form != "" && !api.Misdirected.In(err) {
			c.writeConfirmation(w, r, p, a, confirmation{Refused: p.problem(err)})
			return
		}
		if err != nil {
			c.refuse(w, r, who, err)
			return
		}
		http.Redirect(w, r, p.fill(a.back, escape), http.StatusSeeOther)
	})
}

func (a action) submit(p *page) error {
	if a.check != nil {
		if err := a.check(p); err != nil {
			return err
		}
	}
	return p.console.config.API.Call(p.ctx, p.session, p.route.method, p.fill(p.route.call, escape), a.request(p), nil)
}

// May reports whether the signed-in user has at least the given role.
func (p *page) May(role string) bool {
	order := []string{"reader", "operator", "admin"}
	return p.session != nil && slices.Index(order, p.session.Role) >= slices.Index(order, role)
}

func (p *page) denied(role string) error {
	return api.Denied.Errorf("cannot make changes: this needs the role %s; yours is %s", role, p.session.Role)
}

// permitted returns an error if the user's role or the age of the session rules out the page's API call.
func (p *page) permitted(role string, in any) error {
	if !p.admits(role) {
		return p.denied(role)
	}
	return p.console.config.API.Permits(p.session, p.route.method, p.fill(p.route.call, escape), in)
}

const unknownStop = "unknown: the host has not reported what a restart stops"

// addRestartImpact adds the consequences of restarting a host.
func (e *effect) addRestartImpact(h hostView) *effect {
	if h.Stop == nil {
		e.Stops = []string{unknownStop}
		return e
	}
	e.WaitsFor = slices.Concat(h.Stop.Blockers, h.Stop.Wait)
	e.Stops = h.Stop.Stops
	e.Lost = h.Stop.Lost
	e.Stays = h.Stop.Stays
	for _, workloads := range h.Stop.Moves {
		e.Effects = append(e.Effects, workloads+" move first")
	}
	if len(e.Stops) == 0 {
		e.Stops = []string{"nothing that workloads use"}
	}
	return e
}

// approval returns the request from the approval form. A former host is readmitted unchanged.
func approval(p *page) any {
	h, err := p.Host()
	if err != nil {
		return nil // the effect has already reported the error
	}
	out := api.Approval{Fingerprint: h.Fingerprint}
	if !h.IsFormer() {
		out.Personality = api.Personality(p.request.PostFormValue("personality"))
		out.Name = p.request.PostFormValue("name")
	}
	return out
}

func approveEffect(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Phase != api.Discovered {
		return &effect{Blockers: []string{h.Name + " is already part of the site"}}, nil
	}
	e := &effect{
		Compare: []string{"the machine's console must show the fingerprint " + h.Key()},
		Effects: []string{h.Name + " is installed with the release for new machines, and restarts into it"},
		Stays:   []string{"the data on its disks: the installation stops if the target disk is not blank"},
		Undo:    "Remove it from the site with roost host forget " + h.Name + ".",
	}
	if h.IsFormer() {
		e.Effects = []string{h.Name + " rejoins the site unchanged"}
		e.Stays = []string{"its release, configuration and data"}
	}
	return e, nil
}

func restartEffect(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "A restart cannot be canceled. The host rejoins automatically."}
	if h.Personality.RunsControlPlane() {
		e.Effects = []string{"if this controller serves this page, the page disconnects, then reconnects automatically"}
	}
	return e.addRestartImpact(h), e.checkRisk(p, h, "restart", force)
}

func rollbackEffect(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Software.Fallback == nil {
		reason := cmp.Or(h.Software.Retired, "the other slot of "+h.Name+" has no release")
		return &effect{Blockers: []string{reason}}, nil
	}
	e := &effect{
		Effects: []string{
			h.Name + " restarts into " + version(h.Software.Fallback) + ", and refuses " + h.Running() +
				" from then on",
		},
		Undo: "Clear the refusal with roost host clear " + h.Name + ", and update again.",
	}
	if snapshot := h.Software.Kept; snapshot != nil && len(snapshot.Directories) > 0 && snapshot.LastError == "" &&
		snapshot.Returned.IsZero() {
		e.Lost = append(e.Lost, "changes made after "+shortTime(snapshot.Time, p.now)+" in "+join(snapshot.Directories))
	}
	lost := e.Lost
	e.addRestartImpact(h)
	e.Lost = append(lost, e.Lost...)
	return e, e.checkRisk(p, h, "rollback", force)
}
