package console

import (
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
	"roost/appliance/spec"
)

// hasNone fails the test if a page has one of the texts.
func hasNone(t *testing.T, page *httptest.ResponseRecorder, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Contains(page.Body.String(), text) {
			t.Errorf("the page has %q", text)
		}
	}
}

func TestDeletedItems(t *testing.T) {
	h := healthy()
	h.role = "admin"
	list := ask(h, dataBackupsPage+"?panel=backups&q=state:deleted")
	contains(t, list.Body.String(), "deleted</span>", "/former-0000/restore", "/till-0000/restore")
	hasNone(t, list, backupsOfWeb, "shop/data-db-0")
	both := ask(h, dataBackupsPage+"?panel=backups&item=vm/web")
	contains(t, both.Body.String(), "/web-0000/replace", "/former-0006/restore", "deleted</span></h2>")
	hasNone(t, both, "/former-0000/replace")
	hasNone(t, ask(h, dataBackupsPage+"?panel=backups&item=bucket/.users"), "/users-0000/restore")
}

// TestRecreatedItem covers the kinds whose mark is from the last run.
func TestRecreatedItem(t *testing.T) {
	h := healthy()
	h.role = "admin"
	all := h.answers["GET /v1/backups"].(*api.DataBackups)
	all.Items = []api.DataBackup{{ID: "photos-0000", Kind: "bucket", Item: "photos", Name: "photos", Deleted: true}}
	contains(t, ask(h, dataBackupsPage+"?panel=backups&item=bucket/photos").Body.String(), "/photos-0000/replace")
}

// TestDamagedTarget checks that no page takes the backups that can still be listed for all of them.
func TestDamagedTarget(t *testing.T) {
	const damage = "some backups cannot be listed; put the files back"
	h := healthy()
	h.role = "admin"
	all := h.answers["GET /v1/backups"].(*api.DataBackups)
	all.Incomplete = damage
	for _, listed := range [][]api.DataBackup{all.Items, nil} {
		all.Items = listed
		for _, path := range []string{dataBackupsPage + "?", backupsOfWeb + "&", vmsPage + "/web?"} {
			page := ask(h, path+"panel=backups")
			contains(t, page.Body.String(), "The target is damaged", "put the files back")
			hasNone(t, page, "has no backups")
		}
	}
	contains(t, ask(h, dataBackupsPage+"/web-0000/restore").Body.String(), damage)
}

func TestRestoreFormProposesName(t *testing.T) {
	h := healthy()
	h.role = "admin"
	for backup, want := range map[string][]string{
		"till-0000":   {`value="till-1"`},
		"web-0000":    {`value="web-restored"`, "The original, and all backups"},
		"former-0000": {`value="web-restored"`, "The other VM that has the name web now"},
		"claim-0000":  {`value="shop/data-db-0-restored"`, "NAMESPACE/NAME"},
	} {
		contains(t, ask(h, dataBackupsPage+"/"+backup+"/restore").Body.String(), want...)
	}
	const form, volume = dataBackupsPage + "/web-0000/restore", "as a volume"
	config := h.answers["GET /v1/site/config"].(*spec.SiteConfig)
	config.Ceph = &spec.Ceph{}
	contains(t, ask(h, form).Body.String(), volume)
	config.Ceph = nil
	hasNone(t, ask(h, form), volume)
}

// TestRestoresThatOnlyAdd checks that a page announces no loss of data for the kinds that lose none.
func TestRestoresThatOnlyAdd(t *testing.T) {
	h := healthy()
	h.role = "admin"
	for backup, want := range map[string]string{
		"users-0000": "adds the users", "ceph-0000": "adds the users", "images-0000": "adds the images",
	} {
		page := ask(h, dataBackupsPage+"/"+backup+"/replace")
		contains(t, page.Body.String(), want)
		hasNone(t, page, "All changes to")
	}
}

// TestRestoreInPlaceBlockers checks that the page has no button for a restore that would fail, or erase another item.
func TestRestoreInPlaceBlockers(t *testing.T) {
	h := healthy()
	h.role = "admin"
	h.answers["GET /v1/vms/"+webID] = &api.VM{ID: webID, Name: "web", State: api.VMRunning}
	h.answers["POST /v1/backups/restores"] = api.Conflict.Errorf("cannot restore it: it is now another item")
	for backup, want := range map[string]string{
		"former-0000": "was deleted", "web-0000": "is running; stop it first", "claim-0000": "is now another item",
	} {
		page := ask(h, dataBackupsPage+"/"+backup+"/replace")
		contains(t, page.Body.String(), want)
		hasNone(t, page, `<button class="main">`, `id="typed"`)
	}
	if slices.ContainsFunc(h.calls, func(call string) bool { return !strings.Contains(call, `"dryRun":true`) }) {
		t.Errorf("the pages have called %q", h.calls)
	}
}

func TestOutcomeOfRestore(t *testing.T) {
	h := healthy()
	failed := incompleteRestore(8)
	failed.Failed = 1
	failed.Failures = []string{"a repetition of the list"}
	h.answers["GET /v1/backups/status"] = &api.DataBackupStatus{}
	h.answers["GET /v1/backups/restores"] = &api.DataRestores{Items: []api.BackupJob{failed}}
	page := ask(h, dataBackupsPage+"?panel=state")
	contains(t, page.Body.String(), "incomplete", "1 failed, 8 missing", `?item=vm%2Ftill-1"`, "Show all 8")
	hasNone(t, page, "badge good", "app-7", "a repetition")
	contains(t, ask(h, dataBackupsPage+"?panel=state&job=all").Body.String(), "app-7")
	idle := api.BackupJob{State: api.Done, Restore: &api.DataRestoreRequest{All: true}}
	h.answers["GET /v1/backups/restores"] = &api.DataRestores{Items: []api.BackupJob{idle}}
	contains(t, ask(h, dataBackupsPage+"?panel=state").Body.String(), "nothing to restore")
}

func TestOriginOfVM(t *testing.T) {
	const origin = "It was restored"
	for name, c := range map[string]struct {
		request api.DataRestoreRequest
		started time.Duration // before now; the VM was created an hour ago
		want    string
	}{
		"a new name": {api.DataRestoreRequest{Backup: "vm/old", Name: "web"}, 61 * time.Minute, "item=vm%2Fold"},
		"from another site": {
			api.DataRestoreRequest{Backup: "vm/old", Name: "web", From: &api.DataRepository{}},
			61 * time.Minute, "another site",
		},
		"an earlier VM": {api.DataRestoreRequest{Backup: "vm/old", Name: "web"}, 3 * time.Hour, ""},
		"a volume":      {api.DataRestoreRequest{Backup: "vm/old", Name: "web", Disk: "sda"}, 61 * time.Minute, ""},
		"another VM":    {api.DataRestoreRequest{Backup: "vm/web", Name: "copy"}, 61 * time.Minute, ""},
	} {
		h := healthy()
		job := api.BackupJob{Restore: &c.request, Started: before(c.started), Ended: before(c.started - 5*time.Minute)}
		h.answers["GET /v1/backups/restores"] = &api.DataRestores{Items: []api.BackupJob{job}}
		page := ask(h, vmsPage+"/web?panel=backups").Body.String()
		if strings.Contains(page, origin) != (c.want != "") || !strings.Contains(page, c.want) {
			t.Errorf("%s: the page is %s", name, page)
		}
		contains(t, page, `?item=vm%2Fformer">Backups of the deleted VM web`)
	}
}

// TestWayBackToDeletedVM restores a deleted VM in a browser, with a first attempt that the site refuses.
func TestWayBackToDeletedVM(t *testing.T) {
	const restores = "POST /v1/backups/restores"
	h := healthy()
	h.role = "admin"
	h.answers[restores] = api.Conflict.Errorf("cannot restore vm/till-1: vm/web exists; choose another name")
	b := open(t, browser(t), serve(t, h).URL)
	b.Visit(dataBackupsPage)
	b.Shows(time.Minute, "till-1")
	b.Do(chromedp.Click(`a[aria-label="Restore the deleted vm till-1"]`))
	b.Within(time.Minute, `document.querySelector('#name')?.value === 'till-1'`)
	b.Type("Name", "web")
	b.Press("Firmware and virtual hardware")
	b.Focus("Firmware")
	b.Do(chromedp.KeyEvent("u"), chromedp.Click(`input[name="isolated"]`), chromedp.Click("button.main"))
	b.Shows(time.Minute, "choose another name")
	const entered = `document.querySelector('#name').value + ' ' + document.querySelector('[name="isolated"]').checked`
	if got := consoletest.Eval[string](b, entered); got != "web true" {
		t.Errorf("after the refusal, the form has %q", got)
	}
	h.mu.Lock()
	h.answers[restores] = &api.BackupJob{}
	h.calls = nil
	h.mu.Unlock()
	b.Type("Name", "till-1")
	if *shots != "" {
		b.Photograph(*shots, "refused-restore")
	}
	b.Press("Restore the backup")
	h.mu.Lock()
	defer h.mu.Unlock()
	want := restores + ` {"backup":"till-0000","name":"till-1","noNetwork":true,"hardware":{"firmware":"uefi"}}`
	if !slices.Equal(h.calls, []string{want}) {
		t.Errorf("the form has called %q", h.calls)
	}
}
