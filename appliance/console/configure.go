package console

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/spec/document"
)

// draft is a configuration of the site that somebody writes. The form carries it from page to page, so that nothing is
// lost and nothing is kept.
type draft struct {
	Text     string // YAML
	Revision int64  // that was read when it was begun
	Name     string // of the one setting that the form is for; empty: it is for all
	Setting  string // its id
	Value    string // one item a line

	Problem *api.Problem // why it cannot be applied
	News    []string     // what others have changed since it was begun, and is in it now

	Differences []difference
	Kept        []string
	Restarts    []string
	Warnings    []string
	Later       bool   // it differs, but changes nothing on the hosts that there are
	Seal        string // names what it does, so that nobody agrees to something else than they read
	Changed     bool

	want *spec.SiteConfig
}

// configuring is the action of applying a configuration: the page with its plan.
func configuring() place {
	return place{
		section: "Configuration", title: "Change the configuration", verb: "roost site config --file FILE",
		call: "/v1/site/config", method: http.MethodPut,
	}
}

const configLimit = 4 << 20 // bytes of a form; the API takes 1 MiB, of which a form makes up to three times as much

// Draft is the configuration that stands, or the part of it that the address names, to be changed.
func (p *page) Draft() (*draft, error) {
	if d, ok := p.Data.(*draft); ok {
		return d, nil
	}
	c, err := p.Config()
	if err != nil {
		return nil, err
	}
	d := &draft{Revision: c.Revision, Setting: p.Asked("setting")}
	if d.Setting == "" {
		return d, d.write(c)
	}
	field := d.field(c)
	if field == nil {
		return nil, errNoSetting
	}
	d.Value = strings.Join(*field, "\n")
	return d, nil
}

// field returns the list that the form is for, and its name; nil if there is none.
func (d *draft) field(c *spec.SiteConfig) *[]string {
	for _, s := range settings(c) {
		if s.ID == d.Setting {
			d.Name = s.Name
		}
	}
	return map[string]*[]string{
		"dns": &c.DNS, "ntp": &c.NTP, "authorizedKeys": &c.AuthorizedKeys, "hosts": &c.Hosts, "addresses": &c.Addresses,
	}[d.Setting]
}

func (d *draft) write(c *spec.SiteConfig) error {
	text := *c
	text.Revision = 0 // the form has it
	var b bytes.Buffer
	err := document.Write(&b, &text)
	d.Text = b.String()
	return err
}

// mayConfigure returns why who signed in cannot change the configuration, before they write in vain.
func (p *page) mayConfigure() error {
	if !p.May("operator") {
		return p.denied()
	}
	apply := configuring()
	return p.console.config.API.Permits(p.who, apply.method, apply.call, nil)
}

// configure takes a draft. It answers with the form while something is wrong with it, then with the page that says what
// it does, and applies it once that was agreed to.
func (c *Console) configure(w http.ResponseWriter, r *http.Request) {
	who := c.member(w, r)
	if who == nil {
		return
	}
	r.Body = http.MaxBytesReader(w, r.Body, configLimit)
	p := c.page(r, who, configuring())
	if !p.May("operator") {
		c.fail(w, r, who, p.denied())
		return
	}
	d, err := p.read()
	if err != nil {
		c.fail(w, r, who, err)
		return
	}
	p.Data = d
	if err := p.mayConfigure(); err != nil { // the text waits in its form for a new link
		d.Problem = p.problem(err)
	}
	if d.Problem == nil && !r.PostForm.Has("again") {
		if err = p.weigh(d); err == nil && d.Seal == r.PostFormValue("seal") {
			if err = p.apply(d); err == nil {
				http.Redirect(w, r, "/configuration", http.StatusSeeOther)
				return
			}
		}
		if api.Conflict.In(err) {
			err = p.rebase(d, err)
		}
		if err != nil {
			d.Problem = p.problem(err)
		}
	}
	switch {
	case d.Problem != nil:
		c.write(w, r, max(d.Problem.Status, http.StatusBadRequest), p, "edit.html")
	case r.PostForm.Has("again"):
		c.write(w, r, http.StatusOK, p, "edit.html")
	case r.PostFormValue("seal") != "":
		d.Changed = true
		c.write(w, r, http.StatusConflict, p, "plan.html")
	default:
		c.write(w, r, http.StatusOK, p, "plan.html")
	}
}

// read takes the draft out of a form. What is wrong with its text is its problem.
func (p *page) read() (*draft, error) {
	if err := p.request.ParseForm(); err != nil {
		return nil, api.Invalid.Errorf("cannot read the form: it is cut short, or too large")
	}
	form := p.request.PostForm
	text := strings.ReplaceAll(form.Get("text"), "\r\n", "\n")
	d := &draft{Text: text, Setting: form.Get("setting"), Value: form.Get("value")}
	var err error
	if d.Revision, err = strconv.ParseInt(form.Get("revision"), 10, 64); err != nil || d.Revision < 1 {
		return nil, api.Invalid.Errorf("cannot read the form: it has no revision")
	}
	d.want = &spec.SiteConfig{}
	if d.Setting == "" {
		if err := document.Read([]byte(d.Text), d.want); err != nil {
			d.Problem = api.Invalid.Errorf("cannot read configuration: %v", err)
		}
		d.want.Schema, d.want.Revision = 1, d.Revision
		return d, nil
	}
	if d.field(d.want) == nil {
		return nil, errNoSetting
	}
	read, err := p.revision(d.Revision)
	if err != nil {
		d.Problem = p.problem(err)
		return d, nil
	}
	field := d.field(read)
	*field = nil
	for line := range strings.Lines(d.Value) {
		if line = strings.TrimSpace(line); line != "" {
			*field = append(*field, line)
		}
	}
	read.Revision, d.want = d.Revision, read
	return d, nil
}

var errNoSetting = api.NotFound.Errorf("cannot find this setting; the configuration as text has all")

// revision returns a configuration that the site had.
func (p *page) revision(n int64) (*spec.SiteConfig, error) {
	c, err := get[spec.SiteConfig](p, fmt.Sprintf("/v1/site/config/revisions/%d", n))
	if err != nil {
		return nil, err
	}
	own := *c
	return &own, nil
}

// planOf asks what a configuration would change.
func (p *page) planOf(c *spec.SiteConfig) (*api.ConfigPlan, error) {
	plan := &api.ConfigPlan{}
	return plan, p.console.config.API.Call(p.ctx, p.who, http.MethodPost, "/v1/site/config/plan", c, plan)
}

// weigh says what a draft does.
func (p *page) weigh(d *draft) error {
	plan, err := p.planOf(d.want)
	if err != nil {
		return err
	}
	have, err := p.Config()
	if err != nil {
		return err
	}
	d.Differences, d.Kept, d.Restarts, d.Warnings = differences(plan), kept(plan), restarts(plan), planWarnings(plan)
	if backups := ofBackups(have.Backup, d.want.Backup); backups != nil {
		d.Differences = append(d.Differences, *backups)
	}
	d.Later = len(d.Differences) == 0 && !reflect.DeepEqual(fields(have), fields(d.want))
	d.seal()
	return nil
}

// ofBackups says what changes about backups, which no host has; nil if nothing does.
func ofBackups(have, want *spec.BackupTarget) *difference {
	if reflect.DeepEqual(have, want) {
		return nil
	}
	out := &difference{
		Name: "Backups", Before: ofBackup(have), After: ofBackup(want), Where: "on the controllers",
		Means: "It holds from the next backup on. Nothing restarts.",
	}
	if slices.Equal(out.Before, out.After) {
		out.Before, out.After = nil, []string{"Another password, or another way to the same place"}
	}
	return out
}

func (d *draft) seal() {
	// of texts, which does not fail
	text, _ := json.Marshal([]any{d.Differences, d.Kept, d.Restarts, d.Warnings, d.Later, d.Revision})
	sum := sha256.Sum256(text)
	d.Seal = hex.EncodeToString(sum[:8])
}

// apply makes the draft the site's configuration, if that is still the one that was read.
func (p *page) apply(d *draft) error {
	return p.console.config.API.Call(p.ctx, p.who, http.MethodPut, "/v1/site/config", d.want, nil)
}

// rebase takes into a draft what others have changed since it was begun, so that nothing of it is undone.
func (p *page) rebase(d *draft, conflict error) error {
	have, err := p.Config()
	if err != nil || have.Revision == d.Revision {
		return errors.Join(conflict, err)
	}
	read, err := p.revision(d.Revision)
	if err != nil {
		return conflict
	}
	base, theirs, mine := fields(read), fields(have), fields(d.want)
	both := combine(base, theirs, mine, "")
	text, err := json.Marshal(mine)
	if err != nil {
		return err
	}
	d.want = &spec.SiteConfig{}
	if err := json.Unmarshal(text, d.want); err != nil {
		return err
	}
	d.Revision, d.want.Revision = have.Revision, have.Revision
	for _, name := range both {
		news := "You both changed " + fieldName(name) + ". Yours stands here; the next page shows theirs beside it."
		d.News = append(d.News, news)
	}
	d.Problem = &api.Problem{
		Kind: api.Conflict, Status: http.StatusConflict,
		Detail: "somebody else has changed the configuration since you began, and nothing of yours was applied",
		Hint:   "their changes are kept; look at yours once more",
	}
	if field := d.field(d.want); field != nil {
		d.Value = strings.Join(*field, "\n")
	}
	return d.write(d.want)
}

func fields(c *spec.SiteConfig) (out map[string]any) {
	text, err := json.Marshal(c)
	if err != nil || json.Unmarshal(text, &out) != nil {
		return map[string]any{}
	}
	delete(out, "revision")
	return out
}

// combine changes mine where it is as in base and theirs is not, and returns the names of what both changed.
func combine(base, theirs, mine map[string]any, above string) (both []string) {
	names := map[string]bool{}
	for _, m := range []map[string]any{base, theirs, mine} {
		for name := range m {
			names[name] = true
		}
	}
	for name := range names {
		b, t, m := base[name], theirs[name], mine[name]
		below, isGroup := m.(map[string]any)
		other, wasGroup := t.(map[string]any)
		switch {
		case reflect.DeepEqual(b, t) || reflect.DeepEqual(t, m):
		case reflect.DeepEqual(b, m):
			if mine[name] = t; t == nil {
				delete(mine, name)
			}
		case isGroup && wasGroup:
			from, _ := b.(map[string]any)
			both = append(both, combine(from, other, below, above+name+".")...)
		default:
			both = append(both, above+name)
		}
	}
	slices.Sort(both)
	return both
}

// returningTo says what an earlier configuration of the site changes.
func returningTo(p *page) (*effect, error) {
	var plan api.ConfigPlan
	path := p.one("/v1/site/config/revisions/%s/plan", "revision")
	if err := p.console.config.API.Call(p.ctx, p.who, http.MethodPost, path, nil, &plan); err != nil {
		return nil, err
	}
	have, err := p.Config()
	if err != nil {
		return nil, err
	}
	want, err := get[spec.SiteConfig](p, p.one("/v1/site/config/revisions/%s", "revision"))
	if err != nil {
		return nil, err
	}
	e := &effect{
		Doubts: planWarnings(&plan), Stops: restarts(&plan), Stays: kept(&plan),
		Undo: fmt.Sprintf("Return to revision %d, which holds now.", plan.Revision),
	}
	for _, d := range differences(&plan) {
		before, after := join(orElse(d.Before, "not set")), join(orElse(d.After, "not set"))
		e.Happens = append(e.Happens,
			fmt.Sprintf("%s %s: %s instead of %s. %s", d.Name, d.Where, after, before, d.Means))
	}
	if backups := ofBackups(have.Backup, want.Backup); backups != nil {
		text := "Backups, from the next one on: " + join(backups.After)
		if len(backups.Before) > 0 {
			text += ". Until now: " + join(backups.Before)
		}
		e.Happens = append(e.Happens, text)
	}
	if len(e.Happens) == 0 {
		e.Happens = []string{"nothing changes on any host"}
	}
	return e, nil
}
