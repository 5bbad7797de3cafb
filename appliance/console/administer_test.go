package console

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

// agree reads a question, and answers it with a form.
func agree(t *testing.T, h *harbour, path string, form url.Values) (question string, status int) {
	t.Helper()
	question = ask(h, path).Body.String()
	seal := sealed.FindStringSubmatch(question)
	if seal == nil {
		t.Fatalf("%s asks nothing: %s", path, question)
	}
	answer := url.Values{"seal": {seal[1]}}
	for name, value := range form {
		answer[name] = value
	}
	w := press(h, path, answer)
	return question + w.Body.String(), w.Code
}

// TestForget: a host is forgotten by who types its name, and by nobody else.
func TestForget(t *testing.T) {
	h := healthy()
	const path, call = "/hosts/worker-0/forget", "POST /v1/hosts/worker-0/forget"
	h.answers[call] = &api.AdminResult{}
	for _, typed := range []string{"", "worker-1"} {
		text, status := agree(t, h, path, url.Values{"typed": {typed}})
		if status != http.StatusBadRequest || !strings.Contains(text, "The name does not match.") ||
			slices.Contains(h.calls, call+" {}") {
			t.Errorf("with %q: %d, %q", typed, status, h.calls)
		}
	}
	for path, body := range map[string]string{
		"forget": "{}", "drain": `{"drain":true}`, "reinstall": `{"keepDisks":true}`, "forget/force": `{"force":true}`,
	} {
		_, status := agree(t, h, "/hosts/worker-0/"+path, url.Values{"typed": {" worker-0 "}})
		if status != http.StatusSeeOther || h.calls[len(h.calls)-1] != call+" "+body {
			t.Errorf("%s: %d, %q", path, status, h.calls)
		}
	}
	h.answers[call] = &api.AdminResult{Blockers: []api.Blocker{{Reason: "it has the only Ceph monitor"}}}
	if page := ask(h, path).Body.String(); strings.Contains(page, `class="main"`) ||
		!strings.Contains(page, "only Ceph monitor") || !strings.Contains(page, `href="`+path+`/force"`) {
		t.Errorf("a host that the site needs: %s", page)
	}
}

// TestAllTheSame: what speaks against a request is overridden on a page of its own, and what cannot be is not.
func TestAllTheSame(t *testing.T) {
	h := healthy()
	const path, call = "/hosts/worker-0/shutdown", "POST /v1/hosts/worker-0/shutdown"
	h.answers[call] = &api.AdminResult{Blockers: []api.Blocker{{Reason: "no other host can run its loads"}}}
	question := ask(h, path).Body.String()
	if strings.Contains(question, `class="main"`) || !strings.Contains(question, `href="`+path+`/force"`) {
		t.Errorf("the question is %s", question)
	}
	question, status := agree(t, h, path+"/force", url.Values{"typed": {"worker-0"}})
	if status != http.StatusSeeOther || !strings.Contains(question, "No other host can run its loads.") ||
		h.calls[len(h.calls)-1] != call+` {"force":true}` ||
		!slices.Contains(h.calls, call+` {"force":true,"dryRun":true}`) {
		t.Errorf("%d, %q, %s", status, h.calls, question)
	}
	h.answers[call] = &api.AdminResult{Blockers: []api.Blocker{{Reason: "it is offline", Final: true}}}
	for _, path := range []string{path, path + "/force"} {
		question := ask(h, path).Body.String()
		if strings.Contains(question, `class="main"`) || strings.Contains(question, "anyway</a>") {
			t.Errorf("%s of a host that is offline: %s", path, question)
		}
	}
}

// TestSomeHosts: an update is of the hosts that were chosen, and of none if none was.
func TestSomeHosts(t *testing.T) {
	h := healthy()
	const path = "/releases/kubernetes-ceph:2.2.0/start"
	if page := ask(h, path+"?some=yes").Body.String(); !strings.Contains(page, "No host is selected.") ||
		len(h.calls) > 0 {
		t.Errorf("without a host: %q, %s", h.calls, page)
	}
	question, status := agree(t, h, path+"?some=yes&host=worker-0&host=worker-1", nil)
	if last := h.calls[len(h.calls)-1]; status != http.StatusSeeOther || strings.Contains(last, "dryRun") ||
		!strings.Contains(last, `"only":["worker-0","worker-1"]`) {
		t.Errorf("%d, %q", status, h.calls)
	}
	if !strings.Contains(question, "roost update start kubernetes-ceph:2.2.0 --only worker-0,worker-1") {
		t.Errorf("the question is %s", question)
	}
	again := press(h, path+"?some=yes&host=worker-0", url.Values{"seal": {"old"}}).Body.String()
	if n := strings.Count(again, "--only"); n != 1 {
		t.Errorf("who is asked again reads a command with --only %d times: %s", n, again)
	}
	h.answers["POST /v1/updates"] = &api.Problem{
		Kind: api.Conflict, Detail: "cannot start update: host worker-0 refuses it",
		Hint: "run roost host clear worker-0",
	}
	if w := ask(h, path); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "refuses it") ||
		!strings.Contains(w.Body.String(), `value="worker-1"`) {
		t.Errorf("the other hosts cannot be chosen: %d %s", w.Code, w.Body)
	}
}

// TestClear: a host may try a release again, at one press.
func TestClear(t *testing.T) {
	h := broken()
	h.answers["POST /v1/hosts/worker-0/clear"] = &api.Host{}
	if page := ask(h, "/hosts/worker-0").Body.String(); !strings.Contains(page, `action="/hosts/worker-0/clear"`) {
		t.Errorf("%s has no button", page)
	}
	w := press(h, "/hosts/worker-0/clear", nil)
	if w.Code != http.StatusSeeOther || !slices.Equal(h.calls, []string{"POST /v1/hosts/worker-0/clear {}"}) {
		t.Errorf("%d, %q", w.Code, h.calls)
	}
}
