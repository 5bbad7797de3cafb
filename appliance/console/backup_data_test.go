package console

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chromedp/chromedp"

	"roost/appliance/api"
	"roost/appliance/console/consoletest"
)

const backupsOfWeb = dataBackupsPage + "?item=vm%2F" + webID

// answerDataBackups gives the site a week of backups of some items. With faults, the last run has failed.
func (h *harbour) answerDataBackups(faults bool) {
	const day = 24 * time.Hour
	all := &api.DataBackups{}
	for _, b := range []api.DataBackup{
		{ID: "claim", Kind: "claim", Item: "pvc-1", Name: "shop/data-db-0"},
		{ID: "users", Kind: "bucket", Item: ".users", Name: ".users"},
		{ID: "ceph", Kind: "ceph", Item: ".users", Name: ".users"},
		{ID: "images", Kind: "registry", Item: "registry.example/shop/app", Name: "registry.example/shop/app"},
		{ID: "bills", Kind: "bucket", Item: "bills", Name: "bills", Tree: true},
		{ID: "site", Kind: "site", Item: "site", Name: "harbour"},
		{ID: "web", Kind: "vm", Item: webID, Name: "web", Disks: []api.DataBackupDisk{{Name: "sda"}}},
		{ID: "former", Kind: "vm", Item: "former", Name: "web", Deleted: true},
		{ID: "till", Kind: "vm", Item: "till-uuid", Name: "till-1", Deleted: true},
		{ID: "other", Kind: "vm", Item: "other", Name: "<img src=x>/.."},
	} {
		prefix := b.ID
		for i := range 7 {
			b.ID = fmt.Sprintf("%s-%04d", prefix, i)
			b.Time = before(time.Hour + time.Duration(i)*day)
			b.Size = 40 << 30
			b.Consistency = api.ConsistencyFrozen
			all.Items = append(all.Items, b)
		}
	}
	job := api.BackupJob{By: "manager/backup", State: api.Done, Started: before(time.Hour), Ended: today, Succeeded: 4}
	status := &api.DataBackupStatus{
		Target: "s3://backups/harbour/ at https://s3.example", Run: &job,
		Complete: job.Started, Tested: before(3 * day),
	}
	restores := &api.DataRestores{}
	if faults {
		status.Complete = before(2 * day)
		status.Failure = "vm/<img src=x>/..: cannot read its disk"
		job.State = api.Failed
		job.Failed = 1
		job.Failures = []string{status.Failure}
		restores.Items = []api.BackupJob{{
			By: "operator/anna", State: api.Failed, Started: before(day), Error: "it was canceled",
			Restore: &api.DataRestoreRequest{Backup: "claim/shop/data-db-0", Replace: true},
		}, incompleteRestore(8), {
			By: "operator/anna", State: api.Done, Started: before(61 * time.Minute), Ended: before(59 * time.Minute),
			Succeeded: 1, Restore: &api.DataRestoreRequest{Backup: "vm/web", Name: "web"},
		}, {
			By: "operator/anna", State: api.Running, Started: before(time.Minute), Step: "restoring vm/web",
			Restore: &api.DataRestoreRequest{Backup: "vm/web", Name: "web-2"},
		}}
	}
	h.answers["GET /v1/backups"] = all
	h.answers["GET /v1/backups/bills-0000/files"] = &api.BackupFiles{Next: "z", Items: []api.BackupFile{
		{Name: "2026", Type: api.FileDirectory}, {Name: "latest", Type: api.FileLink},
		{Name: "<img src=x>&.pdf", Type: api.FileRegular, Size: 81_000, Modified: before(day)},
	}}
	h.answers["GET /v1/backups/status"] = status
	h.answers["GET /v1/backups/restores"] = restores
	h.answers["POST /v1/backups/restores"] = &api.BackupJob{}
}

// incompleteRestore returns a restore of all items after which some are missing.
func incompleteRestore(missing int) api.BackupJob {
	job := api.BackupJob{
		ID: "all", By: "operator/anna", State: api.Failed, Started: before(2 * time.Hour), Succeeded: 12,
		Restore: &api.DataRestoreRequest{All: true}, MissingCount: missing,
		Missing: []api.MissingItem{{
			Item:   "vm/till-1",
			Reason: "OpenStack does not have it; run roost backup restore till-0000 NAME",
		}},
	}
	for i := 1; i < min(missing, 200); i++ {
		pods := api.MissingItem{Item: fmt.Sprint("pods/shop/app-", i), Reason: "ImagePullBackOff"}
		job.Missing = append(job.Missing, pods)
	}
	return job
}

func TestDataBackupPages(t *testing.T) {
	h := broken()
	all := ""
	for path, want := range map[string][]string{
		dataBackupsPage: {"is not complete", "Restore of vm/web as web-2", "restoring vm/web", "It was canceled"},

		dataBackupsPage + "?show=backups":             {"shop/data-db-0", `href="` + backupsOfWeb},
		dataBackupsPage + "?panel=backups&q=kind:rbd": {"No item matches"},
		backupsOfWeb + "&panel=backups":               {"vm/web", "/data-backups/web-0006/verify"},
		vmsPage + "/web?panel=backups":                {"/data-backups/web-0004/verify", "All its backups"},
	} {
		page := ask(h, path).Body.String()
		contains(t, page, want...)
		all += page
	}
	if strings.Contains(all, "<img") {
		t.Error("a name is not escaped")
	}
	h.answers["GET /v1/backups/status"] = api.Conflict.Errorf("cannot use backups of data")
	contains(t, ask(h, dataBackupsPage).Body.String(), `href="/backups/setup"`, "restoring vm/web")
	contains(t, ask(h, vmsPage+"/web").Body.String(), "It has no backups, because")
}

func TestDataBackupRoles(t *testing.T) {
	offered := regexp.MustCompile(`"/data-backups/(?:web-0000/)?([a-z]+)"`)
	for role, want := range map[string]string{
		"reader": "", "operator": "run verify verify ",
		"admin": "run verify restore cancel restore verify restore replace ",
	} {
		idle := healthy()
		busy := broken()
		idle.role = role
		busy.role = role
		pages := ask(idle, dataBackupsPage).Body.String() + ask(busy, dataBackupsPage).Body.String() +
			ask(idle, vmsPage+"/web?panel=backups").Body.String()
		got := ""
		for _, match := range offered.FindAllStringSubmatch(pages, -1) {
			got += match[1] + " "
		}
		if got != want {
			t.Errorf("the role %s is offered %q, want %q", role, got, want)
		}
	}
}

func TestDataBackupActions(t *testing.T) {
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`)
	const restore = "POST /v1/backups/restores "
	for _, c := range []struct{ role, path, form, call string }{
		{"operator", "run", "", "POST /v1/backups null"},
		{"reader", "run", "", ""},
		{"operator", "verify", "", "POST /v1/backups/verify {}"},
		{"operator", "web-0002/verify", "", `POST /v1/backups/verify {"backup":"web-0002"}`},
		{"admin", "cancel", "", "POST /v1/backups/cancel null"},
		{"admin", "restore", "", restore + `{"all":true}`},
		{
			"admin", "web-0002/restore", "name=a&isolated=true",
			restore + `{"backup":"web-0002","name":"a","noNetwork":true}`,
		},
		{"admin", "web-0002/restore", "name=a&disk=sda", restore + `{"backup":"web-0002","name":"a","disk":"sda"}`},
		{"operator", "web-0002/restore", "name=a", ""},
		{"admin", "web-0002/replace", "typed=web", restore + `{"backup":"web-0002","replace":true}`},
		{"admin", "web-0002/replace", "typed=harbour", ""},
		{"admin", "web/replace", "typed=web", ""}, // it would be whichever backup is the newest by then
	} {
		h := broken()
		path := dataBackupsPage + "/" + c.path
		h.role = c.role
		h.answers["GET /v1/vms/"+webID] = &api.VM{ID: webID, Name: "web", State: api.VMStopped}
		form, _ := url.ParseQuery(c.form)
		if match := seal.FindStringSubmatch(ask(h, path).Body.String()); match != nil {
			form.Set("seal", match[1])
		}
		h.calls = nil // without the dry run
		press(h, path, form)
		if got := strings.Join(h.calls, "\n"); got != c.call {
			t.Errorf("%s of %s with %s calls %s, want %s", path, c.role, c.form, got, c.call)
		}
	}
}

// TestThousandsOfDataBackups checks that no page fetches or shows more than it needs of 500 items with 60,000 backups.
func TestThousandsOfDataBackups(t *testing.T) {
	const items, each = 500, 120
	h := healthy()
	all := &api.DataBackups{}
	for i := range items * each {
		name := fmt.Sprintf("ci/job-%03d", i/each)
		all.Items = append(all.Items, api.DataBackup{ID: fmt.Sprintf("%08d", i), Kind: "claim", Item: name, Name: name})
	}
	restores := &api.DataRestores{Items: slices.Repeat([]api.BackupJob{incompleteRestore(items)}, 20)}
	h.role = "admin"
	h.answers["GET /v1/backups"] = all
	h.answers["GET /v1/backups/restores"] = restores
	for path, want := range map[string]string{
		dataBackupsPage:                                          "Show the first 200 of 500",
		dataBackupsPage + "?panel=state":                         "Show older restores",
		dataBackupsPage + "?panel=backups&from=100":              "101 to 200 of 500",
		dataBackupsPage + "?panel=backups&q=job-499":             "ci/job-499<",
		dataBackupsPage + "?panel=backups&item=claim/ci/job-007": "1 to 100 of 120",
		dataBackupsPage + "/00059999/restore":                    "ci/job-499-restored",
		vmsPage + "/web?panel=backups":                           "no backups of its own",
	} {
		h.backupsSent = 0
		page := ask(h, path).Body.String()
		contains(t, page, want)
		if len(page) > 80<<10 || h.backupsSent > items {
			t.Errorf("%s has %d bytes, and has fetched %d backups", path, len(page), h.backupsSent)
		}
	}
}

// silentTarget is a site whose target of backups never responds.
type silentTarget struct{ *harbour }

func (s silentTarget) Call(ctx context.Context, who *api.Session, method, path string, in, out any) error {
	if strings.HasPrefix(path, dataBackupsCall+"?") {
		<-ctx.Done()
		return ctx.Err()
	}
	return s.harbour.Call(ctx, who, method, path, in, out)
}

func TestSilentTarget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := silentTarget{healthy()}
		c := New(Config{API: h, Sessions: h, Now: clockOfTests})
		for path, want := range map[string]time.Duration{
			dataBackupsPage: 0, dataBackupsPage + "?q=web": 0, dataBackupsPage + "?panel=state": 0, backupsOfWeb: 0,
			vmsPage + "/web": 0, dataBackupsPage + "?panel=backups": targetTimeout,
		} {
			r := httptest.NewRequest(http.MethodGet, path, nil)
			w := httptest.NewRecorder()
			start := time.Now()
			r.RemoteAddr = "127.0.0.1:1234"
			r.AddCookie(&http.Cookie{Name: cookie, Value: "secret"})
			c.ServeHTTP(w, r)
			failed := strings.Contains(w.Body.String(), "the target has not responded")
			if took := time.Since(start); w.Code != http.StatusOK || took != want || failed != (want > 0) {
				t.Errorf("%s takes %s: %d %s", path, took, w.Code, w.Body)
			}
		}
	})
}

// TestDataBackupsLoad checks that the list loads by itself, and again after a run, but not with each change of a job.
func TestDataBackupsLoad(t *testing.T) {
	h := healthy()
	site := serve(t, h)
	b := open(t, browser(t), site.URL)
	b.Do(chromedp.Navigate(site.URL + dataBackupsPage))
	b.Shows(time.Minute, "shop/data-db-0")
	<-h.followed()
	h.change("GET /v1/backups", "none", &api.DataBackups{Items: []api.DataBackup{{Kind: "vm", Name: "latest"}}})
	status := func(ended time.Time, note string) {
		run := &api.BackupJob{State: api.Done, Ended: ended, Notes: []string{note}}
		h.change("GET /v1/backups/status", "audit", &api.DataBackupStatus{Run: run})
		b.Shows(time.Minute, note)
	}
	status(today, "first note")
	status(today, "second note")
	if consoletest.Eval[bool](b, `document.body.innerText.includes('latest')`) {
		t.Error("a change of a job has read the target")
	}
	status(today.Add(time.Hour), "third note")
	b.Shows(time.Minute, "latest")
	b.Clean(dataBackupsPage)
	b.Do(chromedp.Navigate(site.URL + vmsPage + "/web"))
	b.Shows(time.Minute, "The next backup of data saves it")
}

func TestFilesOfBackup(t *testing.T) {
	const files = dataBackupsPage + "/bills-0000/files"
	h := healthy()
	h.role = "admin"
	contains(t, ask(h, dataBackupsPage+"?item=bills&panel=backups").Body.String(), `href="`+files+`"`)
	page := ask(h, files+"?path=/paid/").Body.String()
	contains(t, page, `href="`+files+`?path=%2Fpaid%2F2026%2F"`, `href="`+files+`?path=%2F"`, "after=z",
		`href="`+files+`/download?path=%2Fpaid%2F%3Cimg`)
	if strings.Contains(page, "<img") || strings.Contains(page, "%2Flatest") {
		t.Error("a name is not escaped, or a link can be downloaded")
	}
	h.role = "operator"
	if status := ask(h, files).Code; status != http.StatusForbidden {
		t.Errorf("an operator gets the status %d", status)
	}
}
