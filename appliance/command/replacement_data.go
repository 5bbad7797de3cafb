package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/spec"
	"roost/images/sleep"
)

// finish restores the data of a spare that runs the site.
func (r *replacement) finish(ctx context.Context) error {
	site, err := r.connect(ctx)
	if err == nil {
		defer site.Close()
		err = r.restoreData(ctx, site)
	}
	if err != nil {
		return fmt.Errorf("cannot complete the replacement: %w; the spare runs site %s, so repeat the command to continue",
			err, r.name)
	}
	fmt.Fprintf(r.command.OutOrStdout(), "Site %s runs on the spare. Remove the medium, and keep the old host off.\n"+
		"Then review its operators, as roost alarm explain access-restored describes.\n", r.name)
	r.grants.Replacement.Pending = false
	return writeJSON(r.grants.dir, grantLogFile, r.grants)
}

func (r *replacement) restoreData(ctx context.Context, site *client.Client) error {
	for last, since := "", time.Now(); ; {
		s, err := retryUntilResponse(ctx, r.command, func() (*spareState, error) { return observeSpare(ctx, site) })
		if err != nil {
			return err
		}
		step := s.next(r.grants.Replacement.CephGeneration)
		if r.log.print(step); step != last {
			last, since = step, time.Now()
		}
		switch step {
		case "":
			return nil
		case stepRebuild:
			_, err = site.RebuildCeph(ctx, api.RebuildRequest{Schema: 1, Force: true})
			if api.Conflict.In(err) && time.Since(since) < 2*time.Minute { // the host has only just started
				err = nil
			}
		case stepRestore:
			var job *api.BackupJob
			if job, err = site.RestoreData(ctx, api.DataRestoreRequest{All: true}); err == nil {
				err = awaitBackupJob(r.command, site, job)
			}
		default:
			if time.Since(since) > restartTimeout {
				err = errors.New("timed out " + step)
			}
		}
		if err != nil || !sleep.For(ctx, 3*time.Second) {
			return cmp.Or(err, ctx.Err())
		}
	}
}

// spareState is the state of a site on its spare.
type spareState struct {
	host       api.Host
	config     *spec.Config
	placement  *api.Placement
	awaitsData bool
}

func observeSpare(ctx context.Context, site *client.Client) (*spareState, error) {
	status, err := site.Status(ctx)
	if err != nil {
		return nil, err
	}
	s := &spareState{placement: cmp.Or(status.Placement, &api.Placement{})}
	if status.Backup.Data != nil {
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
		case c == nil || c.State == api.Ready || s.awaitsData && strings.Contains(c.Reason, "backup restore --all"):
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
