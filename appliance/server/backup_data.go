package server

import (
	"net/http"
	"slices"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/backup/data"
)

type dataAPI struct{ manager *data.Manager }

// DataBackupRoutes returns the routes that back up and restore data.
func DataBackupRoutes(m *data.Manager) Routes {
	const get, post, all = http.MethodGet, http.MethodPost, "/v1/backups"
	a := dataAPI{m}
	run := func(c *call, _ *nothing) (*api.BackupJob, error) { return m.Start(c.ctx, c.by) }
	forget := func(c *call, _ *nothing) (*api.BackupJob, error) { return m.ForgetDamaged(c.ctx, c.by) }
	cancel := func(c *call, _ *nothing) (*api.BackupJob, error) { return m.Cancel(c.ctx, c.by) }
	routes := Routes{
		on(get, all, reader, "listDataBackups", a.dataBackups).
			reads("item", "newest", "asOf", "after", "limit").activeOnly(),
		on(get, all+"/status", reader, "showStatusOfDataBackups", list(m.Status)),
		on(post, all, operator, "backUpData", run).audited(data.ActionRun).anySession(),
		on(post, all+"/forget-damaged", admin, "forgetDamagedDataBackups", forget).audited(data.ActionForget),
		on(post, all+"/verify", operator, "verifyDataBackups", submit(m.Verify)).
			audited(data.ActionVerify).optionalBody().anySession(),
		on(get, all+"/restores", reader, "listDataRestores", list(m.Restores)),
		// It copies the data of any project into the default one.
		on(post, all+"/restores", admin, "restoreData", submit(m.Restore)).audited(data.ActionRestore).withDryRun(),
		on(post, all+"/cancel", admin, "cancelBackupJob", cancel).audited(data.ActionCancel),
	}
	return slices.Concat(routes, a.fileRoutes(), a.transferRoutes())
}

const backupPageLimit = 20000

func (a dataAPI) dataBackups(c *call, _ *nothing) (*api.DataBackups, error) {
	query := c.request.URL.Query()
	page := data.Page{After: query.Get("after")}
	page.Item = query.Get("item")
	var err error
	page.AsOf, err = readAsOf(c)
	if err != nil {
		return nil, err
	}
	if text := query.Get("newest"); text != "" {
		page.Newest, err = strconv.ParseBool(text)
		if err != nil {
			return nil, api.Invalid.Errorf("cannot list: newest is %q, not true or false", text)
		}
	}
	if text := query.Get("limit"); text != "" {
		page.Limit, err = strconv.Atoi(text)
		if err != nil || page.Limit < 1 || page.Limit > backupPageLimit {
			return nil, api.Invalid.Errorf("cannot list: limit %q is not between 1 and %d", text, backupPageLimit)
		}
	}
	return a.manager.List(c.ctx, page)
}
