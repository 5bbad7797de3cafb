package console

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

const operationsPage = "/events/operations"

func answerOperations(h *harbour) {
	all := []api.Operation{
		{
			ID: "backup", Kind: api.OperationBackup, Action: "back up data", Subject: "site", By: "manager/backup",
			State: api.Running, Step: "saving vm/web", Cancelable: true, Started: before(3 * time.Hour),
		},
		{
			ID: "lock", Kind: api.OperationLockHost, Action: "lock host", Subject: "host/worker-0", By: "operator/ben",
			State: api.Running, Step: "moving its workloads", Started: before(2 * time.Hour),
		},
		{
			ID: "resize", Kind: api.OperationVM, Action: "resize VM", Subject: "vm/web", By: "operator/anna",
			State: api.Failed, Error: "<b>no host</b> has room", Started: before(time.Hour),
			Ended: before(55 * time.Minute),
		},
		{
			ID: "image", Kind: api.OperationImportImage, Action: "add vm image", Subject: "vm-images/debian",
			By: "operator/anna", State: api.Running, Step: "downloading", Progress: 40, Cancelable: true,
			Started: before(time.Minute),
		},
	}
	h.answers["GET /v1/operations"] = &api.Operations{Items: all}
	for _, op := range all {
		h.answers["GET /v1/operations/"+op.ID] = op
		h.answers["POST /v1/operations/"+op.ID+"/cancel"] = op
	}
}

// captures returns the first group of each match, separated by spaces.
func captures(pattern, text string) string {
	var all []string
	for _, match := range regexp.MustCompile(pattern).FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	return strings.Join(all, " ")
}

func TestOperationsPage(t *testing.T) {
	page := ask(healthy(), operationsPage).Body.String()
	if got := captures(`id="operation-(\w+)"`, page); got != "image lock backup resize" {
		t.Errorf("the order is %s", got)
	}
	for _, want := range []string{
		`Lock host <a href="/hosts/worker-0">worker-0</a>`, `href="/workloads/vms/web"`, "by ben", "by the site",
		"40 %", "5 min", "&lt;b&gt;no host&lt;/b&gt; has room", "roost operation list", "<code>resize</code>",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page does not have %s: %s", want, page)
		}
	}
	if events := ask(healthy(), "/events").Body.String(); !strings.Contains(events, `href="`+operationsPage) {
		t.Errorf("the events do not link to it: %s", events)
	}
}

func TestCancelButtons(t *testing.T) {
	for _, c := range []struct {
		role string
		age  time.Duration
		want string
	}{
		{"reader", 0, ""}, {"operator", 0, "image"}, {"admin", 0, "image backup"}, {"admin", 48 * time.Hour, ""},
	} {
		h := healthy()
		h.role = c.role
		h.begun = before(c.age)
		if got := captures(`href="/operations/(\w+)/cancel"`, ask(h, operationsPage).Body.String()); got != c.want {
			t.Errorf("%+v: the buttons are for %q", c, got)
		}
	}
}

func TestCancelOperation(t *testing.T) {
	h := healthy()
	if got := ask(h, "/operations/backup/cancel").Code; got != http.StatusForbidden {
		t.Errorf("an operator gets status %d for a backup", got)
	}
	for id, want := range map[string]string{"lock": "cannot be canceled", "resize": "It has ended"} {
		page := ask(h, "/operations/"+id+"/cancel").Body.String()
		if !strings.Contains(page, want) || strings.Contains(page, `<button class="main">`) {
			t.Errorf("the confirmation for %s is %s", id, page)
		}
	}
	const path = "/operations/image/cancel"
	page := ask(h, path).Body.String()
	if !strings.Contains(page, ">Go back</a>") || strings.Contains(page, ">Cancel</a>") {
		t.Errorf("the buttons are not distinct: %s", page)
	}
	seal := captures(`name="seal" value="(\w+)"`, page)
	next := press(h, path, url.Values{"seal": {seal}}).Header().Get("Location")
	if calls := strings.Join(h.calls, "\n"); next != operationsPage || calls != "POST /v1"+path+" null" {
		t.Errorf("it leads to %q after the calls %s", next, calls)
	}
}

func TestOperationLabelDoesNotRepeatItsSubject(t *testing.T) {
	for want, op := range map[string]api.Operation{
		"Verify site":    {Action: "verify site", Subject: "site"},
		"Repair Ceph":    {Action: "repair Ceph", Subject: "component/ceph"},
		"Lock host host": {Action: "lock host", Subject: "host/host"},
	} {
		if got := (taskView{Operation: op}).Label(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
