package command

import (
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
)

func TestRestoreOfLostSiteIsMarked(t *testing.T) {
	now := time.Now()
	job := &api.BackupJob{Started: now, Restore: &api.DataRestoreRequest{All: true}}
	for site, want := range map[*api.Restoration]bool{
		nil: false, {Time: now.Add(-time.Hour)}: false, {Time: now.Add(time.Hour)}: true,
	} {
		if got := restoreTitle(job, site); strings.Contains(got, "before the site was restored") != want {
			t.Errorf("%+v: got %q", site, got)
		}
	}
}

func TestRepetitionHidesNoMissingItems(t *testing.T) {
	all := &api.DataRestoreRequest{All: true}
	restores := []api.BackupJob{
		{ID: "earlier", State: api.Failed, Restore: all, MissingCount: 1},
		{ID: "recovery", State: api.Running, Restore: all, Released: true, MissingCount: 2},
	}
	if got := runningRestoreOfAll(restores); got == nil || got.ID != "recovery" {
		t.Errorf("a repetition follows %+v", got)
	}
	restores[1].State = api.Failed
	foreign := &api.DataRestoreRequest{All: true, From: &api.DataRepository{}}
	restores = append(restores, api.BackupJob{ID: "foreign", State: api.Running, Restore: foreign})
	if got := runningRestoreOfAll(restores); got != nil {
		t.Errorf("a repetition follows %+v", got)
	}
	if got := shownRestores(restores); len(got) != 2 || got[0].ID != "recovery" {
		t.Errorf("the status shows %+v", got)
	}
}
