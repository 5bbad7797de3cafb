package console

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

func standing() *spec.SiteConfig {
	return &spec.SiteConfig{
		Schema: 1, Revision: 14,
		Shared: spec.Shared{
			NTP:            []string{"10.0.0.5", "10.0.0.6"},
			AuthorizedKeys: []string{"ssh-ed25519 AAAAC3NzaC1lZDI1NTE5 anna@laptop"},
			Components: spec.Components{
				Kubernetes: &spec.Kubernetes{}, Ceph: &spec.Ceph{Disks: make([]spec.CephDisk, 6)},
			},
		},
	}
}

// configure gives the site a configuration, which is its revision 14.
func (h *harbour) configure() {
	c := standing()
	h.answers["GET /v1/site/config"] = c
	h.answers["GET /v1/site/config/revisions/14"] = c
	h.answers["GET /v1/site/config/revisions/9"] = standing()
	h.answers["GET /v1/site/config/revisions"] = &api.List[spec.SiteRevision]{Items: []spec.SiteRevision{
		{Revision: 14, Time: before(26 * time.Hour), By: "operator/anna"},
		{Revision: 9, Time: before(2000 * time.Hour), By: "manager/config", Note: "taken from <controller-0>"},
	}}
	history := &api.List[spec.HostRevision]{Items: []spec.HostRevision{
		{Revision: 12, Time: before(time.Hour), By: "operator/anna", Changes: "removed dns"},
		{Revision: 7, By: "manager/config", Note: "before the first change"},
	}}
	for _, host := range []string{"controller-0", "worker-0"} {
		h.answers["GET /v1/hosts/"+host+"/config/revisions"] = history
	}
	change := []api.FieldChange{{Field: "ntp", Before: []string{"10.0.0.5", "10.0.0.6"}, After: []string{"10.0.0.7"}}}
	plan := &api.ConfigPlan{Revision: 14, Hosts: []api.HostConfigPlan{
		{Name: "controller-0", Changes: change}, {Name: "worker-0", Changes: change, Overrides: []string{"dns"}},
	}}
	h.answers["POST /v1/site/config/plan"] = plan
	h.answers["POST /v1/site/config/revisions/9/plan"] = plan
}

// last returns what the last call sent, and forgets all calls.
func (h *harbour) last(t *testing.T, call string) (c spec.SiteConfig) {
	t.Helper()
	if len(h.calls) == 0 || !strings.HasPrefix(h.calls[len(h.calls)-1], call+" ") {
		t.Fatalf("the calls are %q, want %s at the end", h.calls, call)
	}
	if err := json.Unmarshal([]byte(strings.TrimPrefix(h.calls[len(h.calls)-1], call+" ")), &c); err != nil {
		t.Fatal(err)
	}
	h.calls = nil
	return c
}

// TestConfigure: a setting is changed by who has read what that does, from the revision that they read.
func TestConfigure(t *testing.T) {
	h := healthy()
	const path, call = "/configuration/edit", "PUT /v1/site/config"
	h.answers[call] = standing()
	if form := ask(h, path+"?setting=ntp").Body.String(); !strings.Contains(form, "10.0.0.5\n10.0.0.6</textarea>") {
		t.Errorf("the form is %s", form)
	}
	form := url.Values{"revision": {"14"}, "setting": {"ntp"}, "value": {" 10.0.0.7\r\n\r\n"}}
	w := press(h, path, form)
	page := w.Body.String()
	for _, want := range []string{
		"on all hosts", "<ins>10.0.0.7</ins>", "The time service restarts.",
		"worker-0 keeps its overrides: Name servers",
	} {
		if w.Code != http.StatusOK || !strings.Contains(page, want) {
			t.Errorf("%d: there is no %q in %s", w.Code, want, page)
		}
	}
	planned := h.last(t, "POST /v1/site/config/plan")
	if !slices.Equal(planned.NTP, []string{"10.0.0.7"}) || planned.Ceph == nil {
		t.Errorf("planned was %+v", planned)
	}
	form.Set("seal", "another")
	if w := press(h, path, form); w.Code != http.StatusConflict ||
		!strings.Contains(w.Body.String(), "Nothing was done") {
		t.Errorf("what nobody has read: %d %s", w.Code, w.Body)
	}
	form.Set("seal", sealed.FindStringSubmatch(page)[1])
	if w := press(h, path, form); w.Code != http.StatusSeeOther {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	if applied := h.last(t, call); !slices.Equal(applied.NTP, []string{"10.0.0.7"}) || applied.Revision != 14 {
		t.Errorf("applied was %+v", applied)
	}
}

// TestPlanWarns shows the warnings and restarts of a plan before the button.
func TestPlanWarns(t *testing.T) {
	h := healthy()
	h.answers["POST /v1/site/config/plan"] = &api.ConfigPlan{
		Revision: 14, Warnings: []string{"The site stops answering at 10.0.0.100."},
		Hosts: []api.HostConfigPlan{{
			Name: "c0", Changes: []api.FieldChange{{Field: "siteAddresses", Before: []any{"10.0.0.100/24"}}},
			Restarts: []api.ConfigRestart{{Unit: "kube-apiserver.service", Action: "restart", Interrupts: "the API"}},
			Links:    []api.LinkStatus{{Name: "br0", Desired: &api.Link{Kind: "bridge"}}},
		}},
	}
	page := press(h, "/configuration/edit", url.Values{"revision": {"14"}, "setting": {"addresses"}}).Body.String()
	for _, want := range []string{
		"stops answering at 10.0.0.100", "On c0: restart kube-apiserver.service, which interrupts the API",
		"On c0, br0: bridge; now none",
	} {
		if !strings.Contains(page, want) || strings.Contains(page, "Nothing restarts") {
			t.Errorf("there is no %q in %s", want, page)
		}
	}
}

// TestLaterHosts offers a change that no current host has.
func TestLaterHosts(t *testing.T) {
	h := healthy()
	for _, changes := range [][]api.FieldChange{nil, {{Field: "ntp", After: []any{"10.0.0.7"}}}} {
		h.answers["POST /v1/site/config/plan"] = &api.ConfigPlan{Revision: 14, Changes: changes}
		form := url.Values{"revision": {"14"}, "setting": {"ntp"}, "value": {"10.0.0.7"}}
		want := changes != nil
		page := press(h, "/configuration/edit", form).Body.String()
		if strings.Contains(page, ">Apply</button>") != want || strings.Contains(page, "join later") != want {
			t.Errorf("with %v: %s", changes, page)
		}
	}
}

// TestReleasedUpdate confirms the update that the page has shown, after an edit and after a restore.
func TestReleasedUpdate(t *testing.T) {
	h := healthy()
	plan := &api.ConfigPlan{
		Revision: 14, Changes: []api.FieldChange{{Field: "updates.window", Before: "22:00"}},
		Releases: &api.ReleasedUpdate{ID: "u1"}, Warnings: []string{"It restarts worker-0."},
	}
	h.answers["POST /v1/site/config/plan"] = plan
	h.answers["POST /v1/site/config/revisions/9/plan"] = plan
	for path, call := range map[string]string{
		"/configuration/edit":      "PUT /v1/site/config",
		"/configuration/9/restore": "POST /v1/site/config/revisions/9/restore",
	} {
		h.answers[call] = standing()
		form := url.Values{"revision": {"14"}, "text": {"updates: {}"}}
		page := press(h, path, form).Body.String()
		if !strings.Contains(page, "It restarts worker-0.") {
			t.Fatalf("%s: %s", path, page)
		}
		form.Set("seal", sealed.FindStringSubmatch(page)[1])
		if w := press(h, path, form); w.Code != http.StatusSeeOther || h.query != "confirmUpdate=u1" {
			t.Errorf("%s: status %d after the calls %q with %q", path, w.Code, h.calls, h.query)
		}
	}
}

// TestDefaultSettings shows what applies if a section is not set.
func TestDefaultSettings(t *testing.T) {
	page := ask(healthy(), "/configuration").Body.String()
	for _, want := range []string{"By lease or BMC, after 10 seconds", "an update starts at once", "normally UTC"} {
		if !strings.Contains(page, want) {
			t.Errorf("there is no %q in %s", want, page)
		}
	}
}

func TestRestoreHost(t *testing.T) {
	h := healthy()
	const path, call = "/hosts/worker-0/configuration/7/restore", "POST /v1/hosts/worker-0/config/revisions/7/"
	h.answers["GET /v1/hosts/worker-0/config"] = &spec.Config{}
	h.answers[call+"restore"] = &spec.Config{}
	h.answers[call+"plan"] = h.answers["POST /v1/site/config/plan"]
	if page := ask(h, "/hosts/worker-0/configuration").Body.String(); !strings.Contains(page, path) ||
		!strings.Contains(page, "Removed dns") {
		t.Errorf("the history is %s", page)
	}
	seal := sealed.FindStringSubmatch(ask(h, path).Body.String())[1]
	if w := press(h, path, url.Values{"seal": {seal}}); w.Code != http.StatusSeeOther {
		t.Errorf("%d %s", w.Code, w.Body)
	}
	h.last(t, call+"restore")
}

// TestMistakesKeepTheText, whoever finds them.
func TestMistakesKeepTheText(t *testing.T) {
	h := healthy()
	const text = "schema: 1\r\nntq:\r\n  - <10.0.0.7>\r\n"
	form := url.Values{"revision": {"14"}, "text": {text}}
	kept := func(why string) {
		t.Helper()
		w := press(h, "/configuration/edit", form)
		page := w.Body.String()
		if w.Code != http.StatusBadRequest || !strings.Contains(page, why) ||
			!strings.Contains(page, "&lt;10.0.0.7&gt;\n</textarea>") {
			t.Errorf("%d, want %q in %s", w.Code, why, page)
		}
	}
	kept("Cannot read configuration: line 2: unknown field &#34;ntq&#34;; did you mean ntp?")
	form.Set("text", strings.Replace(text, "ntq", "ntp", 1))
	h.answers["POST /v1/site/config/plan"] = api.Invalid.Errorf("cannot use time server <10.0.0.7>")
	kept("Cannot use time server")
}

// TestDraftsAreMarked: console.js does not load a page anew that holds the only copy of what somebody wrote.
func TestDraftsAreMarked(t *testing.T) {
	const path, mark = "/configuration/edit", " data-draft>"
	if page := ask(healthy(), path).Body.String(); strings.Contains(page, mark) {
		t.Errorf("nobody has written anything: %s", page)
	}
	for _, text := range []string{"schema: 1\nntp: [10.0.0.7]\n", "ntq: 1"} {
		page := press(healthy(), path, url.Values{"revision": {"14"}, "text": {text}}).Body.String()
		if !strings.Contains(page, mark) {
			t.Errorf("with %q: %s", text, page)
		}
	}
}

// TestOldLinksKeepTheText: who wrote until their link was too old for it opens a new one, and sends the same text.
func TestOldLinksKeepTheText(t *testing.T) {
	h := healthy()
	h.begun = before(13 * time.Hour)
	form := url.Values{"revision": {"14"}, "text": {"schema: 1\nntp: [10.0.0.7]\n"}}
	w := press(h, "/configuration/edit", form)
	if page := w.Body.String(); len(h.calls) > 0 || !strings.Contains(page, "needs a new link.") ||
		!strings.Contains(page, "ntp: [10.0.0.7]\n</textarea>") {
		t.Errorf("%d, %q, %s", w.Code, h.calls, page)
	}
}

// TestColleagues: what somebody else changed meanwhile is kept, and nothing is applied unseen.
func TestColleagues(t *testing.T) {
	h := healthy()
	theirs := standing()
	theirs.Revision = 15
	theirs.DNS = []string{"10.0.0.53"}
	theirs.NTP = []string{"10.0.0.9"}
	h.answers["GET /v1/site/config"] = theirs
	changed := &api.Problem{Kind: api.Conflict, Status: 409, Detail: "it was changed meanwhile"}
	h.answers["POST /v1/site/config/plan"] = changed
	const text = "schema: 1\nntp: [10.0.0.7]\nceph:\n  copies: 2\n"
	w := press(h, "/configuration/edit", url.Values{"revision": {"14"}, "text": {text}})
	page := w.Body.String()
	for _, want := range []string{
		`name="revision" value="15"`, "dns:\n  - 10.0.0.53", "ntp:\n  - 10.0.0.7", "copies: 2",
		"You both changed Time servers.",
	} {
		if w.Code != http.StatusConflict || !strings.Contains(page, want) {
			t.Errorf("%d: there is no %q in %s", w.Code, want, page)
		}
	}
	if strings.Contains(page, "authorizedKeys") || strings.Contains(page, "kubernetes:") {
		t.Errorf("what was taken out is back: %s", page)
	}
}

// TestColleaguesOneSetting: the form for one setting has what somebody else made of it, if nothing was changed there.
func TestColleaguesOneSetting(t *testing.T) {
	h := healthy()
	theirs := standing()
	theirs.Revision = 15
	theirs.NTP = []string{"10.0.0.9"}
	h.answers["GET /v1/site/config"] = theirs
	h.answers["POST /v1/site/config/plan"] = &api.Problem{Kind: api.Conflict, Status: 409,
		Detail: "it was changed meanwhile"}
	for value, want := range map[string]string{"10.0.0.5\n10.0.0.6": "10.0.0.9", "10.0.0.7": "10.0.0.7"} {
		form := url.Values{"revision": {"14"}, "setting": {"ntp"}, "value": {value}}
		page := press(h, "/configuration/edit", form).Body.String()
		if !strings.Contains(page, "\n"+want+"</textarea>") || !strings.Contains(page, `name="revision" value="15"`) {
			t.Errorf("with %q there is no %s in %s", value, want, page)
		}
	}
}

// TestReturn: an earlier configuration comes back after its effect was read.
func TestReturn(t *testing.T) {
	h := healthy()
	const path = "/configuration/9/restore"
	h.answers["POST /v1/site/config/revisions/9/restore"] = standing()
	question, status := agree(t, h, path, nil)
	if status != http.StatusSeeOther || !strings.Contains(question, "10.0.0.7 instead of 10.0.0.5, 10.0.0.6") ||
		!slices.Contains(h.calls, "POST /v1/site/config/revisions/9/restore null") {
		t.Errorf("%d, %q, %s", status, h.calls, question)
	}
}

// TestReturnChangesBackups, though no host has them.
func TestReturnChangesBackups(t *testing.T) {
	h := healthy()
	h.answers["POST /v1/site/config/revisions/9/plan"] = &api.ConfigPlan{
		Revision: 14,
		Changes:  []api.FieldChange{{Field: "backup", Before: map[string]any{"directory": "/mnt/elsewhere"}}},
	}
	page := ask(h, "/configuration/9/restore").Body.String()
	if !strings.Contains(page, "Backups on the site: not set instead of directory /mnt/elsewhere.") {
		t.Errorf("the page is %s", page)
	}
}

func TestReadersDoNotConfigure(t *testing.T) {
	h := healthy()
	h.role = "reader"
	page := ask(h, "/configuration").Body.String()
	if !strings.Contains(page, "ssh-ed25519 anna@laptop") || strings.Contains(page, "/configuration/edit") ||
		strings.Contains(page, "/restore") {
		t.Errorf("the page is %s", page)
	}
	form := url.Values{"revision": {"14"}, "text": {"schema: 1\n"}}
	h.calls = nil
	if w := press(h, "/configuration/edit", form); w.Code != http.StatusForbidden || len(h.calls) > 0 {
		t.Errorf("%d, %q", w.Code, h.calls)
	}
	if w := ask(h, "/configuration/edit"); w.Code != http.StatusForbidden {
		t.Errorf("%d", w.Code)
	}
}
