package console

import (
	"cmp"
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const (
	dataBackupsPage = "/data-backups"
	dataBackupsCall = "/v1/backups"

	// targetTimeout limits the wait for the list of backups. It is below the minute after which htmx gives up.
	targetTimeout = 50 * time.Second
	vmBackups     = 5
)

func dataBackupsRoute() route {
	return route{
		path: dataBackupsPage, title: "Backups of data", tab: "Backups of data", template: "databackups",
		verb: "roost backup list", call: dataBackupsCall,
	}
}

// jobView is a job with the derived values that pages show.
type jobView struct {
	*api.BackupJob
	Title string
}

// Badge returns the badge for its state.
func (j jobView) Badge() badge {
	switch j.State {
	case api.Done:
		return good("done")
	case api.Failed:
		return severe(api.Major, "failed")
	}
	return busy("running")
}

func restoreTitle(in *api.DataRestoreRequest) string {
	title := "Restore of " + in.Backup + " as " + in.Name
	switch {
	case in.All:
		title = "Restore of all lost data"
	case in.Replace:
		title = "Restore of " + in.Backup + " in place of " + cmp.Or(in.Name, "the original")
	case in.Disk != "":
		title = "Restore of the disk " + in.Disk + " of " + in.Backup + " as " + in.Name
	}
	if in.From != nil {
		title += ", from " + in.From.Target.String()
	}
	return title
}

// dataJobs is the status of the backups of data, and their jobs.
type dataJobs struct {
	Status   *api.DataBackupStatus // nil without the setting
	Last     []jobView             // run and verification
	Restores []jobView             // the newest first
	Current  *jobView              // the job that is in progress; the other running ones wait for it
}

// DataBackupStatus returns the status of the backups of data, or nil without the setting.
func (p *page) DataBackupStatus() (*api.DataBackupStatus, error) {
	status, err := get[api.DataBackupStatus](p, dataBackupsCall+"/status")
	if api.Conflict.In(err) {
		return nil, nil
	}
	return status, err
}

// DataJobs returns the status and the jobs. It does not use the target.
func (p *page) DataJobs() (*dataJobs, error) {
	status, err := p.DataBackupStatus()
	if err != nil {
		return nil, err
	}
	restores, err := get[api.DataRestores](p, dataBackupsCall+"/restores")
	if err != nil {
		return nil, err
	}
	out := &dataJobs{Status: status}
	for _, job := range restores.Items {
		out.Restores = append(out.Restores, jobView{&job, restoreTitle(job.Restore)})
	}
	if status != nil {
		out.Last = only([]jobView{{status.Run, "Backup"}, {status.Verify, "Verification"}},
			func(j jobView) bool { return j.BackupJob != nil })
	}
	all := slices.Concat(out.Restores, out.Last) // in the order in which they run
	if i := slices.IndexFunc(all, func(j jobView) bool { return j.State == api.Running }); i >= 0 {
		out.Current = &all[i]
	}
	slices.Reverse(out.Restores)
	return out, nil
}

// Generation changes when a run ends, and with it the list of backups.
func (j *dataJobs) Generation() string {
	if j.Status.Run == nil {
		return ""
	}
	return strconv.FormatInt(j.Status.Run.Ended.Unix(), 10)
}

// ReadsTarget reports whether the request may wait for the target. A page leaves that to a later request for a panel.
func (p *page) ReadsTarget() bool { return p.Query("panel") != "" || p.Query("show") == "backups" }

// PathWith returns this page's URL with a parameter replaced.
func (p *page) PathWith(name, value string) string { return p.urlWith(name, value) }

// backupView is a backup with the derived values that pages show.
type backupView struct {
	*api.DataBackup
	Count int // of its item's backups
}

// ItemName returns the name of its item, or else the ID.
func (b backupView) ItemName() string { return cmp.Or(b.Name, b.Item) }

func (b backupView) key() string { return b.Kind + "/" + b.Item }

// ItemPath returns the URL that lists the backups of its item.
func (b backupView) ItemPath() string { return dataBackupsPage + "?item=" + url.QueryEscape(b.key()) }

// Actions returns the prefix of the paths of its actions.
func (b backupView) Actions() string { return dataBackupsPage + "/" + escape(b.ID) }

// Restorable reports whether a running site can restore it.
func (b backupView) Restorable() bool { return b.Kind != spec.DataSite }

// value returns the text that a filter key matches against.
func (b backupView) value(key string) string {
	switch key {
	case "kind":
		return b.Kind
	case "name":
		return b.Name
	}
	return b.Kind + "/" + b.Name + " " + b.Item
}

// dataBackups reads the list from the target.
func (p *page) dataBackups() (*api.DataBackups, error) {
	return once(p, dataBackupsCall, func() (*api.DataBackups, error) {
		ctx, cancel := context.WithTimeout(p.ctx, targetTimeout)
		defer cancel()
		out := &api.DataBackups{}
		err := p.console.config.API.Call(ctx, p.session, http.MethodGet, dataBackupsCall, nil, out)
		if err != nil && ctx.Err() != nil {
			problem := api.Busy.Errorf("cannot list backups: the target has not responded in %s", span(targetTimeout))
			problem.Hint = "check the target, or run roost backup list, which waits longer"
			return out, problem
		}
		return out, err
	})
}

// backupList is one page of the backups of an item, or of the newest backup of each item.
type backupList struct {
	pagination
	Rows []backupView
	All  int // on all pages
}

func (p *page) listOf(all []backupView) *backupList {
	from, shown := api.Paginate(all, p.from(), perPage)
	return &backupList{p.paginate(from, len(shown), len(all)), shown, len(all)}
}

// BackupItems returns the items whose newest backup matches the filter.
func (p *page) BackupItems() (*backupList, error) {
	filter, err := api.ParseFilter(p.Search(), p.now, []string{"kind", "name"})
	if err != nil {
		return nil, err
	}
	all, err := p.dataBackups()
	var items []backupView
	for i := range all.Items {
		if b := (backupView{DataBackup: &all.Items[i]}); i == 0 || b.key() != items[len(items)-1].key() {
			items = append(items, b)
		}
		items[len(items)-1].Count++
	}
	return p.listOf(only(items, func(b backupView) bool {
		return !b.Time.Before(filter.Since) && filter.Matches(b.value)
	})), err
}

// BackupsOf returns the backups of the item KIND/ID, the newest first.
func (p *page) BackupsOf(item string) (*backupList, error) {
	all, err := p.dataBackups()
	var found []backupView
	for i := range all.Items {
		if b := (backupView{DataBackup: &all.Items[i]}); b.key() == item {
			found = append(found, b)
		}
	}
	return p.listOf(found), err
}

// VMBackups returns the newest backups of the page's VM.
func (p *page) VMBackups() (*backupList, error) {
	vm, err := p.VM()
	if err != nil {
		return nil, err
	}
	list, err := p.BackupsOf(spec.DataVM + "/" + vm.ID)
	list.Rows = list.Rows[:min(len(list.Rows), vmBackups)]
	return list, err
}

// DataBackup returns the backup in the page's path.
func (p *page) DataBackup() (backupView, error) {
	all, err := p.dataBackups()
	if err != nil {
		return backupView{}, err
	}
	i := slices.IndexFunc(all.Items, func(b api.DataBackup) bool { return b.ID == p.request.PathValue("backup") })
	if i < 0 {
		return backupView{}, api.NotFound.Errorf("cannot find this backup; it may have expired")
	}
	return backupView{DataBackup: &all.Items[i]}, nil
}
