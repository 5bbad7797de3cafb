package console

import (
	"roost/appliance/api"
)

func dataBackupActions() []action {
	const restores, verify = dataBackupsCall + "/restores", dataBackupsCall + "/verify"
	id := func(p *page) string { return p.request.PathValue("backup") }
	all := []action{
		{path: "/run", verb: "roost backup run", call: dataBackupsCall},
		{path: "/verify", verb: "roost backup verify", call: verify, body: emptyBody},
		{
			path: "/cancel", title: "Cancel the job", verb: "roost backup cancel", call: dataBackupsCall + "/cancel",
			role: "admin", effect: cancelJobEffect,
		},
		{
			path: "/restore", title: "Restore all lost data", verb: "roost backup restore --all", call: restores,
			role: "admin", body: func(*page) any { return api.DataRestoreRequest{All: true} }, effect: restoreAllEffect,
		},
		{
			path: "/{backup}/verify", title: "Verify the backup", verb: "roost backup verify {backup}", call: verify,
			body: func(p *page) any { return api.BackupVerification{Backup: id(p)} },
			effect: onBackup(func(b backupView, described string) *effect {
				return &effect{Effects: []string{
					"the site reads " + described + " from the target, up to " + memorySize(b.Size) + ", and checks it",
				}}
			}),
		},
		action{
			path: "/{backup}/restore", title: "Restore under a new name", verb: "roost backup restore {backup} NAME",
			call: restores, role: "admin", effect: onBackup(func(_ backupView, described string) *effect {
				return &effect{
					Effects: []string{"the site creates a new item from " + described},
					Stays:   []string{"the original, and all backups"}, Undo: "Delete the new item.",
				}
			}),
		}.withForm("data-restore", func(f *vmForm) any {
			return api.DataRestoreRequest{
				Backup: id(f.page), Name: f.text("name"), Disk: f.text("disk"), NoNetwork: f.text("isolated") != "",
			}
		}),
		{
			path: "/{backup}/replace", title: "Restore in place", verb: "roost backup restore {backup} --replace",
			call: restores, role: "admin", typed: true,
			body: func(p *page) any { return api.DataRestoreRequest{Backup: id(p), Replace: true} },
			effect: onBackup(func(b backupView, described string) *effect {
				return &effect{
					Compare: []string{"the item must not be in use; stop its VM, pods or service group"},
					Effects: []string{"the site replaces the item's data with " + described},
					Lost:    []string{"all changes to " + b.Kind + "/" + b.ItemName() + " since that backup"},
					Undo:    "Only a later backup has these changes. If you may need them, back up first.",
				}
			}),
		},
	}
	for i := range all {
		all[i].path, all[i].back = dataBackupsPage+all[i].path, dataBackupsPage
	}
	return all
}

// onBackup describes an action on the page's backup.
func onBackup(describe func(b backupView, described string) *effect) func(*page) (*effect, error) {
	return func(p *page) (*effect, error) {
		b, err := p.DataBackup()
		if err != nil {
			return nil, err
		}
		taken := b.Time.Local().Format("2 January 2006, 15:04 MST")
		return describe(b, "the backup of "+b.Kind+"/"+b.ItemName()+" from "+taken), nil
	}
}

func restoreAllEffect(p *page) (*effect, error) {
	status, err := p.DataBackupStatus()
	if err == nil && status == nil {
		return &effect{Blockers: []string{"the site has no target for backups of data"}}, nil
	}
	return &effect{
		Effects: []string{"each item whose data is missing gets that of its newest backup"},
		Stays:   []string{"all items that have their data"},
	}, err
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
