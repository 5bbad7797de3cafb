package console

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// action is a button: one call of the API, whose path is the same below /v1, and which is a POST like the form. One
// with an effect has a page at its address, which says what will happen before it can be pressed.
type action struct {
	path   string // pattern
	title  string // a verb and its object: Restart worker-0
	verb   string // roost command that does the same
	back   string // page that shows what became of it
	call   string // path of the API, if it is another one
	method string // of the call; empty: POST
	form   string // template of what is to be filled in; empty: nothing
	typed  bool   // the name of the host must be typed, for something is lost that does not come back

	body   func(*page) any
	effect func(*page) (*effect, error) // nil: it happens at once, for it can be taken back at once
}

func actions() []action {
	return []action{
		{
			path: "/hosts/{host}/approve", title: "Let {host} join",
			verb: "roost host approve {host} --personality worker",
			back: "/hosts", form: "approval", body: approval, effect: approving,
		},
		{
			path: "/hosts/{host}/restart", title: "Restart {host}", verb: "roost host restart {host}",
			back: "/hosts/{host}", body: nobody,
			effect: func(p *page) (*effect, error) { return restarting(p, false) },
		},
		{
			path: "/hosts/{host}/restart/force", title: "Force restart of {host}",
			verb: "roost host restart {host} --force", back: "/hosts/{host}",
			call: "/v1/hosts/{host}/restart?force=true", typed: true, body: nobody,
			effect: func(p *page) (*effect, error) { return restarting(p, true) },
		},
		{
			path: "/hosts/{host}/lock", title: "Lock {host}", verb: "roost host lock {host}",
			back: "/hosts/{host}", body: nobody, effect: locking,
		},
		{
			path: "/hosts/{host}/lock/force", title: "Lock {host} at once", verb: "roost host lock {host} --force",
			back: "/hosts/{host}", call: "/v1/hosts/{host}/lock", typed: true, body: forced, effect: lockingAtOnce,
		},
		{path: "/hosts/{host}/unlock", back: "/hosts/{host}", body: nobody},
		{
			path: "/hosts/{host}/shutdown", title: "Switch {host} off", verb: "roost host shutdown {host}",
			back: "/hosts/{host}", body: nobody,
			effect: func(p *page) (*effect, error) { return switchingOff(p, false) },
		},
		{
			path: "/hosts/{host}/shutdown/force", title: "Switch {host} off all the same",
			verb: "roost host shutdown {host} --force", back: "/hosts/{host}", call: "/v1/hosts/{host}/shutdown",
			typed: true, body: forced, effect: func(p *page) (*effect, error) { return switchingOff(p, true) },
		},
		{
			path: "/hosts/{host}/forget", title: "Forget {host}", verb: "roost host forget {host}",
			back: "/hosts", call: "/v1/hosts/{host}", method: http.MethodDelete, typed: true, effect: forgetting,
		},
		{
			path: "/hosts/{host}/rollback", title: "Roll {host} back", verb: "roost host rollback {host}",
			back: "/hosts/{host}", effect: func(p *page) (*effect, error) { return returning(p, false) },
		},
		{
			path: "/hosts/{host}/rollback/force", title: "Force rollback of {host}",
			verb: "roost host rollback {host} --force", back: "/hosts/{host}",
			call: "/v1/hosts/{host}/rollback?force=true", typed: true,
			effect: func(p *page) (*effect, error) { return returning(p, true) },
		},
		{path: "/hosts/{host}/clear", back: "/hosts/{host}", body: nobody},
		{path: "/alarms/{alarm}/acknowledge", back: "/alarms/{alarm}", body: func(p *page) any {
			return api.Mark{Note: p.request.PostFormValue("note")}
		}},
		{path: "/alarms/{alarm}/shelve", back: "/alarms/{alarm}", body: func(p *page) any {
			return api.Mark{Note: p.request.PostFormValue("note"), Until: p.now.Add(8 * time.Hour)}
		}},
		{path: "/alarms/{alarm}/unshelve", back: "/alarms/{alarm}"},
		{path: "/alarms/{alarm}/clear", back: "/alarms"},
		{
			path: "/releases/{release}/start", title: "Update to {release}", verb: "roost update start {release}",
			back: "/updates", call: "/v1/updates", form: "hosts",
			body: func(p *page) any { return rollout(p, false) }, effect: starting,
		},
		{
			path: "/updates/{update}/pause", title: "Pause the update", verb: "roost update pause {update}",
			back: "/updates", effect: pausing,
		},
		{
			path: "/updates/{update}/resume", title: "Resume the update", verb: "roost update resume {update}",
			back: "/updates", effect: resuming,
		},
		{
			path: "/updates/{update}/abort", title: "End the update", verb: "roost update abort {update}",
			back: "/updates", effect: aborting,
		},
		{
			path: "/configuration/{revision}/restore", title: "Return to revision {revision}",
			verb: "roost site config restore {revision}", back: "/configuration",
			call: "/v1/site/config/revisions/{revision}/restore", effect: returningTo,
		},
	}
}

// request is the body of the call; nil if it takes none.
func (a action) request(p *page) any {
	if a.body == nil {
		return nil
	}
	return a.body(p)
}

// Entered is what a field held when its form was sent; empty if it was not.
func (p *page) Entered(field string) string { return p.request.PostFormValue(field) }

func nobody(*page) any { return struct{}{} }

// effect is what an action means now, as far as it is known.
type effect struct {
	Against []string // why it cannot be done now; there is no button then
	Anyway  string   // page of the action that can be taken all the same; empty: there is none
	Doubts  []string // what speaks against it, and is overridden
	Compare []string // before anything is pressed
	First   []string // what is waited for
	Happens []string
	Stops   []string
	Lost    []string
	Stays   []string
	Undo    string
}

// seal names an effect. A form brings it back, so that nobody agrees to something else than they read.
func (e *effect) seal() string {
	text, _ := json.Marshal(e) // of texts, which does not fail
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// question is the page before an action.
type question struct {
	*effect
	Seal    string
	Changed bool // since it was asked the last time
	Back    string
	Form    string
	Type    string // what is to be typed; empty: nothing
	Wrong   bool   // something else was

	Refused *api.Problem // why the site did not do it as the form says; nil: it was not asked
}

// ask serves the page that says what an action does.
func (c *Console) ask(a action) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if who := c.member(w, r); who != nil {
			c.question(w, r, c.page(r, who, a.place()), a, question{})
		}
	})
}

func (a action) place() place {
	section := ""
	for _, s := range sections() {
		if a.back == s.Path || strings.HasPrefix(a.back, s.Path+"/") {
			section = s.Name
		}
	}
	call := cmp.Or(a.call, "/v1"+a.path)
	return place{
		section: section, title: a.title, verb: a.verb, call: call, method: cmp.Or(a.method, http.MethodPost),
	}
}

// question asks whether to take an action. Of q, Changed and Refused are read.
func (c *Console) question(w http.ResponseWriter, r *http.Request, p *page, a action, q question) {
	if !p.May("operator") {
		c.fail(w, r, p.who, p.denied())
		return
	}
	if err := c.config.API.Permits(p.who, p.place.method, p.fill(p.place.call, escape), a.request(p)); err != nil {
		c.fail(w, r, p.who, err) // before anybody reads and types in vain
		return
	}
	e, err := a.effect(p)
	if err != nil {
		c.fail(w, r, p.who, err)
		return
	}
	// of a release
	p.place.title = p.fill(a.title, func(name string) string { return strings.Replace(name, ":", " ", 1) })
	q.effect, q.Seal, q.Back, q.Form = e, e.seal(), p.fill(a.back, escape), a.form
	if a.typed {
		got := ""
		q.Type, got = p.typed()
		q.Wrong = r.Method == http.MethodPost && !q.Changed && got != q.Type
	}
	p.Data = q
	status := http.StatusOK
	switch {
	case q.Changed:
		status = http.StatusConflict
	case q.Refused != nil:
		status = max(q.Refused.Status, http.StatusBadRequest)
	case q.Wrong:
		status = http.StatusBadRequest
	}
	c.write(w, r, status, p, "confirm.html")
}

// do takes an action, and leads to the page that shows it.
func (c *Console) do(a action) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		who := c.member(w, r)
		if who == nil {
			return
		}
		r.Body = http.MaxBytesReader(w, r.Body, 16<<10)
		p := c.page(r, who, a.place())
		if !p.May("operator") {
			c.fail(w, r, who, p.denied())
			return
		}
		if a.effect != nil {
			if e, err := a.effect(p); err != nil || e.seal() != r.PostFormValue("seal") {
				c.question(w, r, p, a, question{Changed: err == nil})
				return
			}
			if want, got := p.typed(); a.typed && got != want {
				c.question(w, r, p, a, question{})
				return
			}
		}
		err := c.config.API.Call(r.Context(), who, p.place.method, p.fill(p.place.call, escape), a.request(p), nil)
		if a.form == "approval" && (api.Invalid.In(err) || api.Conflict.In(err)) { // another name may do
			c.question(w, r, p, a, question{Refused: p.problem(err)})
			return
		}
		if err != nil {
			c.fail(w, r, who, err)
			return
		}
		http.Redirect(w, r, p.fill(a.back, escape), http.StatusSeeOther)
	})
}

// May reports whether a role is among those of who signed in.
func (p *page) May(role string) bool {
	order := []string{"reader", "operator", "admin"}
	return p.who != nil && slices.Index(order, p.who.Role) >= slices.Index(order, role)
}

func (p *page) denied() error {
	return api.Denied.Errorf(
		"cannot do this: you may look, not change. It needs the role operator; yours is %s",
		p.who.Role,
	)
}

const unknownStop = "not known: the release on this host does not report what a restart stops"

// stopping fills in what a restart of a host means.
func (e *effect) stopping(h hostView) *effect {
	if h.Stop == nil {
		e.Stops = []string{unknownStop}
		return e
	}
	e.First, e.Stops, e.Lost, e.Stays = h.Stop.Wait, h.Stop.Stops, h.Stop.Lost, h.Stop.Stays
	if len(e.Stops) == 0 {
		e.Stops = []string{"nothing that workloads use"}
	}
	return e
}

// approval is what the form says of a machine that joins. One that was a host of the site before comes back as it was.
func approval(p *page) any {
	h, err := p.Host()
	if err != nil {
		return nil // as was said when its effect was asked for
	}
	out := api.Approval{Fingerprint: h.Fingerprint}
	if !h.IsFormer() {
		out.Personality, out.Name = api.Personality(
			p.request.PostFormValue("personality"),
		), p.request.PostFormValue("name")
	}
	return out
}

func approving(p *page) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Phase != api.Discovered {
		return &effect{Against: []string{h.Name + " is part of the site already"}}, nil
	}
	e := &effect{
		Compare: []string{"the screen of the machine must show the fingerprint " + h.Key()},
		Happens: []string{h.Name + " is installed with the release for new machines, and restarts into it"},
		Stays:   []string{"what is on its disks: if the one to install to holds data, the machine is not installed"},
		Undo:    "Remove it from the site with roost host forget " + h.Name + ".",
	}
	if h.IsFormer() {
		e.Happens, e.Stays = []string{
			h.Name + " returns to the site as it is",
		}, []string{"its release, configuration and data"}
	}
	return e, nil
}

func restarting(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	e := &effect{Undo: "A restart cannot be called back. The host returns by itself."}
	if h.Personality.RunsControlPlane() {
		e.Happens = []string{"if this controller serves this page, the page stops with it, and comes back by itself"}
	}
	return e.stopping(h), e.risk(p, h, "restart", force)
}

func returning(p *page, force bool) (*effect, error) {
	h, err := p.Host()
	if err != nil {
		return nil, err
	}
	if h.Software.Fallback == nil {
		return &effect{Against: []string{"the other slot of " + h.Name + " holds no release"}}, nil
	}
	e := &effect{
		Happens: []string{
			h.Name + " restarts into " + version(h.Software.Fallback) + ", and refuses " + h.Running() +
				" from then on",
		},
		Undo: "Clear the refusal with roost host clear " + h.Name + ", and update again.",
	}
	if kept := h.Software.Kept; kept != nil && len(kept.Directories) > 0 && kept.Trouble == "" &&
		kept.Returned.IsZero() {
		e.Lost = append(e.Lost, "what changed after "+moment(kept.Time, p.now)+" in "+join(kept.Directories))
	}
	lost := e.Lost
	e.stopping(h)
	e.Lost = append(lost, e.Lost...)
	return e, e.risk(p, h, "rollback", force)
}
