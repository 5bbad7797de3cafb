package console

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
)

const (
	dataBackupsPage = "/data-backups"
	dataBackupsCall = "/v1/backups"

	// shortList is the number of restores, and of missing items of each, that a page shows until asked for all.
	shortList = 5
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
	Title    string
	Expanded bool // the page lists all that is missing
}

// Badge returns the badge for its state.
func (j jobView) Badge() badge {
	switch {
	case j.State == api.Running:
		return busy("running")
	case len(j.Missing) > 0 && j.Error == "":
		return severe(api.Major, "incomplete")
	case j.State == api.Done:
		return good("done")
	}
	return severe(api.Major, "failed")
}

func (j jobView) restoresAll() bool { return j.Restore != nil && j.Restore.All }

// Result returns the numbers of its items.
func (j jobView) Result() string {
	if j.restoresAll() && j.State == api.Done && j.Succeeded == 0 {
		return "nothing to restore"
	}
	text := strconv.Itoa(j.Succeeded) + " succeeded"
	if j.Failed > 0 {
		text += ", " + strconv.Itoa(j.Failed) + " failed"
	}
	if j.MissingCount > 0 {
		text += ", " + strconv.Itoa(j.MissingCount) + " missing"
	}
	return text
}

// OtherFailures returns the failures that the list of what is missing does not have.
func (j jobView) OtherFailures() []string {
	if j.restoresAll() && len(j.Missing) > 0 {
		return nil
	}
	return j.Failures
}

// missingView is something that a restore has not brought back.
type missingView struct {
	api.MissingItem
	Path string // URL of its backups; empty for a workload, or for a part of an item
}

// ShownMissing returns the part of the list of what is missing that the page shows.
func (j jobView) ShownMissing() (shown []missingView) {
	for i, m := range j.Missing {
		if i == shortList && !j.Expanded {
			break
		}
		view := missingView{MissingItem: m}
		kind, name, _ := strings.Cut(m.Item, "/")
		kinds := []string{spec.DataVM, spec.DataVolume, spec.DataImage, spec.DataClaim}
		if slices.Contains(kinds, kind) && !strings.Contains(name, " ") {
			view.Path = backupsPath(m.Item)
		}
		shown = append(shown, view)
	}
	return shown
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
	restores, err := get[api.DataRestores](p, restoresCall)
	if err != nil {
		return nil, err
	}
	out := &dataJobs{Status: status}
	for _, job := range restores.Items {
		out.Restores = append(out.Restores, jobView{&job, restoreTitle(job.Restore), job.ID == p.Query("job")})
	}
	if status != nil {
		last := []jobView{{BackupJob: status.Run, Title: "Backup"}, {BackupJob: status.Verify, Title: "Verification"}}
		out.Last = only(last, func(j jobView) bool { return j.BackupJob != nil })
	}
	all := slices.Concat(out.Restores, out.Last) // in the order in which they run
	if i := slices.IndexFunc(all, func(j jobView) bool { return j.State == api.Running }); i >= 0 {
		out.Current = &all[i]
	}
	if status != nil && status.Frequent != nil { // it gives way to every other job
		out.Last = append(out.Last, jobView{BackupJob: status.Frequent, Title: "Frequent backup"})
	}
	slices.Reverse(out.Restores)
	return out, nil
}

// NewestRestores returns the first restores, and the older ones that have not ended.
func (j *dataJobs) NewestRestores() (shown []jobView) {
	for i, job := range j.Restores {
		if i < shortList || job.State == api.Running {
			shown = append(shown, job)
		}
	}
	return shown
}

// Generation changes when a run or a restore ends, and with it the list of backups or of deleted items.
func (j *dataJobs) Generation() string {
	var last time.Time
	runs := []jobView{{BackupJob: j.Status.Run}, {BackupJob: j.Status.Frequent}}
	for _, job := range slices.Concat(j.Restores, runs) {
		if job.BackupJob != nil && job.Ended.After(last) {
			last = job.Ended
		}
	}
	return strconv.FormatInt(last.Unix(), 10)
}

// VMOrigin returns the restore that has created the page's VM, or nil if it is not among the recent ones.
func (p *page) VMOrigin() (*jobView, error) {
	vm, err := p.VM()
	if err != nil {
		return nil, err
	}
	jobs, err := p.DataJobs()
	if err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(jobs.Restores, func(j jobView) bool { return j.created(vm.VM) }); i >= 0 {
		return &jobs.Restores[i], nil
	}
	return nil, nil
}

// created reports whether a restore was for a new VM with the name of vm, and ran when that was created.
func (j jobView) created(vm *api.VM) bool {
	const slack = 2 * time.Second // nova drops fractions, and may run on another host
	const prefix = spec.DataVM + "/"
	in := j.Restore
	isNewVM := strings.HasPrefix(in.Backup, prefix) && !in.Replace && in.Disk == ""
	during := vm.Created.After(j.Started.Add(-slack)) && (j.Ended.IsZero() || vm.Created.Before(j.Ended.Add(slack)))
	return isNewVM && strings.TrimPrefix(in.Name, prefix) == vm.Name && during
}

// SourcePath returns the URL that lists the backups of the item that a restore has read.
func (j jobView) SourcePath() string { return backupsPath(j.Restore.Backup) }
