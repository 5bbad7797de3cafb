package replacement

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/client"
	"roost/appliance/command/backupjob"
	"roost/appliance/command/follow"
	"roost/appliance/command/installation"
	"roost/appliance/command/recovery"
	"roost/appliance/spec"
)

// finish restores the data of a spare that runs the site. If anything does not come back, the list of that is the last
// output, and the replacement is complete although it returns an error.
func (r *Replacement) finish(ctx context.Context) error {
	site, err := r.Connect(ctx)
	if err == nil {
		defer site.Close()
		err = r.restoreData(ctx, site)
	}
	_, incomplete := errors.AsType[*cli.FindingsError](err)
	if err != nil && !incomplete {
		return fmt.Errorf("cannot complete the replacement: %w; the spare runs site %s, so correct the cause, and repeat "+
			"the command to continue", err, r.name)
	}
	r.grants.Replacement.Pending = false
	if err := r.grants.Save(); err != nil {
		return err
	}
	if incomplete {
		return &cli.FindingsError{Text: "site " + r.name + " runs on the spare, but without what is listed above; " +
			"with backups of data, roost backup restore --all checks again"}
	}
	fmt.Fprintf(r.command.OutOrStdout(), "Site %s runs on the spare.\n", r.name)
	return nil
}

// printDuties states what the operator must do about a spare that has started.
func (r *Replacement) printDuties(s *spareState) {
	fmt.Fprint(r.command.OutOrStdout(), "The spare has started. Remove the medium, and keep the old host off.\n",
		recovery.DescribeHostKey(s.config, s.controller),
		"Afterwards, review the site's operators, as roost alarm explain access-restored describes.\n")
}

// restoreData takes the steps after which the spare has its data. It prints a step, and takes it at the next poll.
func (r *Replacement) restoreData(ctx context.Context, site *client.Client) error {
	var s *spareState
	var shown string
	var since time.Time
	reported := false
	options := follow.Options{MinPause: time.Second, MaxPause: 3 * time.Second}
	err := follow.Until(ctx, r.Log.Writer, options, func(ctx context.Context) (follow.Progress, error) {
		now, err := observeSpare(ctx, site)
		if err != nil {
			return follow.Progress{}, err
		}
		if s == nil {
			r.printDuties(now)
		}
		s = now
		step := s.next(r.grants.Replacement.CephGeneration)
		if step == "" && s.hasData && !reported { // an interrupted command has started the restore
			step = stepRestore
		}
		progress := follow.Step(step)
		switch {
		case step == "":
			progress.Done = true
		case step != shown:
			shown = step
			since = time.Now()
		case step == stepRebuild:
			_, err = site.RebuildCeph(ctx, api.RebuildRequest{Schema: 1, Force: true})
			if !api.Conflict.In(err) || time.Since(since) >= 2*time.Minute { // else the host has only just started
				progress.Failure = err
			}
		case step == stepRestore:
			progress.Failure = r.restoreAll(ctx, site, s)
			reported = true
		case time.Since(since) > installation.RestartTimeout:
			progress.Failure = errors.New("timed out " + step)
		}
		return progress, nil
	})
	if err != nil {
		return err
	}
	return s.reportUnsaved(r.command.ErrOrStderr())
}

// reportUnsaved prints what a site without backups of data has lost, and then returns an error.
func (s *spareState) reportUnsaved(w io.Writer) error {
	if s.hasData || s.config.Ceph == nil && s.config.Kubernetes == nil && s.config.OpenStack == nil {
		return nil
	}
	fmt.Fprintln(w, "What did not come back:\n  all VM disks, volumes, files and pushed images: the site has no backups "+
		"of data; delete what refers to them, and run roost backup setup")
	return &cli.FindingsError{Text: "the site has no backups of data"}
}

// restoreAll waits for the restore of all data, and prints its outcome. It starts one unless that is in progress, or
// has done all that it can.
func (r *Replacement) restoreAll(ctx context.Context, site *client.Client, s *spareState) error {
	restores, err := site.DataRestores(ctx)
	if err != nil {
		return err
	}
	job := s.lastRestore(restores.Items)
	if job == nil {
		saved := api.DataBackupFilter{AsOf: r.grants.Replacement.AsOf} // a repeated command may have another time
		if !saved.AsOf.IsZero() {
			r.Log.Print("The data is restored as of " + saved.AsOf.Local().Format(time.DateTime) + ", like the site.")
		}
		all, err := site.SelectDataBackups(ctx, saved)
		if err == nil && r.saved == nil { // the restore reports the error
			fmt.Fprintln(r.command.ErrOrStderr(), "Data backup ", recovery.DescribeDataBackups(all))
		}
		job, err = site.RestoreData(ctx, api.DataRestoreRequest{All: true, AsOf: saved.AsOf})
		if err != nil {
			return err
		}
	}
	return backupjob.Await(r.command, site, job)
}

// lastRestore returns the spare's last restore of all data, or nil if another is needed.
func (s *spareState) lastRestore(jobs []api.BackupJob) *api.BackupJob {
	for _, job := range slices.Backward(jobs) {
		switch {
		case job.Restore == nil || !job.Restore.All || job.Started.Before(s.since):
		case job.State == api.Running || !s.awaitsData && job.Failed == 0 && job.Error == "":
			return &job
		default:
			return nil
		}
	}
	return nil
}

// spareState is the state of a site on its spare.
type spareState struct {
	host       api.Host
	config     *spec.Config
	controller string    // its URL
	since      time.Time // time when the spare has restored the site's store
	placement  *api.Placement
	hasData    bool // the site has backups of data
	awaitsData bool
}

func observeSpare(ctx context.Context, site *client.Client) (*spareState, error) {
	status, err := site.Status(ctx)
	if err != nil {
		return nil, err
	}
	s := &spareState{placement: cmp.Or(status.Placement, &api.Placement{})}
	if status.Restored != nil {
		s.since = status.Restored.Time
	}
	s.hasData = status.Backup.Data != nil
	if s.hasData {
		data, err := site.DataBackupStatus(ctx)
		if err != nil {
			return nil, err
		}
		s.awaitsData = s.placement.Emptied > data.Recovered
	}
	hosts, _, err := site.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		if h.Phase == api.InService && h.Personality.RunsControlPlane() && !h.Later {
			s.host = h
		}
	}
	if s.host.ID == "" {
		return nil, errors.New("the spare has not reported yet")
	}
	record, err := site.Site(ctx)
	if err != nil {
		return nil, err
	}
	s.controller = append(record.Controllers, "")[0]
	s.config, err = site.Config(ctx, s.host.ID)
	return s, err
}

const (
	stepRebuild = "rebuilding Ceph"
	stepRestore = "restoring the data"
)

// next returns the next step, what it waits for, or "" at the end. Ceph is rebuilt only while it has the generation of
// the backup and no monitor, so at most once.
func (s *spareState) next(generation int64) string {
	switch p, m := s.placement, s.host.Monitor; {
	case p.Rebuild != nil:
		return "waiting for the rebuild of Ceph"
	case s.config.Ceph != nil && p.Generation == generation && p.Founder == "" && m != nil && !m.Exists:
		return stepRebuild
	}
	enabled := []bool{s.config.Ceph != nil, s.config.Kubernetes != nil, s.config.OpenStack != nil, false}
	for i, name := range []string{"ceph", "kubernetes", "openstack-controller", "openstack-compute"} {
		switch c := s.host.Component(name); {
		case c == nil && enabled[i]:
			return "waiting for " + name
		case c == nil || c.State == api.Ready || s.awaitsData && c.ReasonCode == api.CodeAwaitsRestore:
		case c.Serving && c.Step == "health": // a warning of Ceph may never end
		case c.State == api.Failed:
			return "waiting for " + name + ": " + c.Reason
		default:
			return "waiting for " + name + ": " + c.Step
		}
	}
	if s.awaitsData {
		return stepRestore
	}
	return ""
}
