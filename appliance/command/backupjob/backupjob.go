// Package backupjob starts, follows and prints the jobs of a site's backups of data: runs, verifications and restores.
package backupjob

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/follow"
)

// Print prints the state and the failures of a job, which may be nil.
func Print(w io.Writer, title string, job *api.BackupJob) {
	if job == nil {
		return
	}
	state := strings.TrimSuffix(string(job.State)+", "+job.Step, ", ")
	fmt.Fprintln(w, cli.Printable(fmt.Sprintf("%s: %s; items: %d succeeded, %d failed; started %s",
		title, state, job.Succeeded, job.Failed, job.Started.Local().Format("2006-01-02 15:04"))))
	failures := slices.DeleteFunc(slices.Clone(job.Failures), func(text string) bool {
		isOfItem := func(m api.MissingItem) bool { return strings.HasPrefix(text, m.Item+": ") }
		return slices.ContainsFunc(job.Missing, isOfItem)
	})
	for _, text := range slices.Concat(failures, job.Notes, []string{job.Error}) {
		if text != "" {
			fmt.Fprintln(w, " ", cli.Printable(text))
		}
	}
	if len(job.Missing) > 0 {
		fmt.Fprintln(w, "What did not come back:")
	}
	for _, m := range job.Missing {
		fmt.Fprintln(w, " ", cli.Printable(m.Item+": "+m.Reason))
	}
	if more := job.MissingCount - len(job.Missing); more > 0 {
		fmt.Fprintf(w, "  and %d more\n", more)
	}
}

// Run starts a job once no other is in its way, and waits for it. A run interrupts a verification.
func Run(
	c *cobra.Command, site *client.Client, isRun bool, start func(context.Context) (*api.BackupJob, error),
) error {
	isRunning := func(job api.BackupJob) bool { return job.State == api.Running }
	poll := func(ctx context.Context) (follow.Progress, error) {
		jobs, err := list(ctx, site, true)
		if err != nil {
			return follow.Progress{}, err
		}
		if isRun {
			jobs = jobs[:len(jobs)-1]
		}
		if slices.ContainsFunc(jobs, isRunning) {
			return follow.Step("waiting for the job in progress; roost backup status shows it"), nil
		}
		return follow.Progress{Done: true}, nil
	}
	if err := follow.Until(c.Context(), c.ErrOrStderr(), follow.Options{FailFirst: true}, poll); err != nil {
		return err
	}
	job, err := start(c.Context())
	if err != nil {
		return err
	}
	return Await(c, site, job)
}

// Await prints the steps of a job until it has ended, and returns an error if it has failed. That is a
// [cli.FindingsError] if a restore has done all that it can, so that a repetition would not help.
func Await(c *cobra.Command, site *client.Client, job *api.BackupJob) error {
	options := follow.Options{
		Subject: "the job",
		Hint:    fmt.Sprintf("roost backup status%s   shows it\nroost backup cancel%[1]s   ends it", cli.SiteFlag(c)),
	}
	err := follow.Until(c.Context(), c.ErrOrStderr(), options, func(ctx context.Context) (follow.Progress, error) {
		if job.State == api.Running {
			now, err := find(ctx, site, job)
			if err != nil {
				return follow.Progress{}, err
			}
			if now == nil {
				const text = "cannot follow the job: another has replaced it; see roost backup status"
				return follow.Failed(errors.New(text)), nil
			}
			job = now
		}
		if job.State != api.Running {
			return follow.Progress{Done: true}, nil
		}
		return follow.Step(job.Step), nil
	})
	if err != nil {
		return err
	}
	Print(c.ErrOrStderr(), "Result", job)
	switch {
	case job.State == api.Done:
		return nil
	case job.Failed == 0 && job.Error == "" && job.MissingCount > 0:
		return &cli.FindingsError{Text: "the restore has ended, but not everything came back; see the list above"}
	}
	return errors.New("the job has failed")
}

// list returns the recent restores, and with all then the last run and the last verification.
func list(ctx context.Context, site *client.Client, all bool) ([]api.BackupJob, error) {
	restores, err := site.DataRestores(ctx)
	if err != nil || !all {
		return cmp.Or(restores, &api.DataRestores{}).Items, err
	}
	status, err := site.DataBackupStatus(ctx)
	if err != nil {
		return nil, err
	}
	return append(restores.Items, *cmp.Or(status.Run, &api.BackupJob{}), *cmp.Or(status.Verify, &api.BackupJob{})), nil
}

// find returns the present state of a job, or nil.
func find(ctx context.Context, site *client.Client, job *api.BackupJob) (*api.BackupJob, error) {
	all, err := list(ctx, site, job.Restore == nil)
	if i := slices.IndexFunc(all, func(other api.BackupJob) bool { return other.ID == job.ID }); i >= 0 {
		return &all[i], nil
	}
	return nil, err
}
