package console

import (
	"roost/appliance/api"
)

func dataBackupActions() []action {
	const verify = dataBackupsCall + "/verify"
	all := []action{
		{path: "/run", verb: "roost backup run", call: dataBackupsCall},
		{path: "/verify", verb: "roost backup verify", call: verify, body: emptyBody},
		{
			path: "/cancel", title: "Cancel the job", verb: "roost backup cancel", call: dataBackupsCall + "/cancel",
			role: "admin", effect: cancelJobEffect,
		},
		{
			path: "/{backup}/verify", title: "Verify the backup", verb: "roost backup verify {backup}", call: verify,
			body: func(p *page) any { return api.BackupVerification{Backup: p.request.PathValue("backup")} },
			effect: onBackup(func(_ *page, b backupView) (*effect, error) {
				size := memorySize(b.Size)
				return &effect{Effects: []string{
					"the site reads " + b.describe() + " from the target, up to " + size + ", and checks it",
				}}, nil
			}),
		},
	}
	all = append(all, dataRestoreActions()...)
	for i := range all {
		all[i].path = dataBackupsPage + all[i].path
		all[i].back = dataBackupsPage
	}
	return all
}

// onBackup describes an action on the page's backup.
func onBackup(describe func(*page, backupView) (*effect, error)) func(*page) (*effect, error) {
	return func(p *page) (*effect, error) {
		b, err := p.DataBackup()
		if err != nil {
			return nil, err
		}
		return describe(p, b)
	}
}

// describe names the backup in a sentence.
func (b backupView) describe() string {
	taken := b.Time.Local().Format("2 January 2006, 15:04 MST")
	return "the backup of " + b.Kind + "/" + b.ItemName() + " from " + taken
}

func cancelJobEffect(p *page) (*effect, error) {
	jobs, err := p.DataJobs()
	if err != nil {
		return nil, err
	}
	if jobs.Current == nil {
		return &effect{Blockers: []string{"no job is in progress"}}, nil
	}
	return &effect{
		Stops: []string{jobs.Current.Title + ", started " + jobs.Current.Started.Local().Format("2 January, 15:04:05")},
		Lost:  []string{"the work on the current item"}, Stays: []string{"the items that are complete"},
		Undo: "Start the job again.",
	}, nil
}
