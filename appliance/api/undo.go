package api

import "roost/images"

// UndoRequest asks the site to return the hosts of an update to their previous release.
type UndoRequest struct {
	DryRun bool `json:"dryRun,omitempty"` // change nothing, and return the plan
	// Accept that OpenStack's databases return to their state before the update.
	AcceptLoss bool     `json:"acceptLoss,omitempty"`
	Despite    []string `json:"despite,omitempty"` // kinds of alarm that do not block the undo
}

// UndoPlan is an undo and the data that it loses.
type UndoPlan struct {
	Update *Update `json:"update"` // the undo, which is an update to the previous release
	// OpenStack's databases return to their state before the update, so the request needs acceptLoss.
	Loses bool `json:"loses,omitempty"`
	// Resources of OpenStack that were created or deleted since the update; set only by a dry run.
	Changes []CloudChange `json:"changes,omitempty"`
	// Why the list of changes is unavailable.
	Unavailable string `json:"unavailable,omitempty"`
}

// Summary returns a sentence that introduces the list of changes, or replaces it.
func (p *UndoPlan) Summary() string {
	switch {
	case !p.Loses:
		return "no data is lost"
	case p.Unavailable != "":
		return "all changes in OpenStack since the update are lost, and their list is unavailable: " + p.Unavailable
	case len(p.Changes) == 0:
		return "all changes in OpenStack since the update are lost; no resource was created or deleted"
	}
	return "all changes in OpenStack since the update are lost: it forgets created resources, and lists deleted ones " +
		"again without their data"
}

// Title names the release of an update, and marks an undo.
func (u *Update) Title() string {
	title := u.Release.Name + " " + string(u.Release.Version)
	if u.Undoes != "" {
		title += " (undo)"
	}
	return title
}

// UndoState is the state of an undo that other updates do not have.
type UndoState struct {
	Release images.Digest `json:"release"` // release that the hosts leave
	// Series of OpenStack that the hosts leave; absent if their previous release has the same.
	Series images.Version `json:"series,omitempty"`
	// The operator has accepted that OpenStack's databases return to their snapshot.
	Loses bool `json:"loses,omitempty"`
	// ID of the last failed restore of OpenStack's databases that has paused the undo, or preceded it. A running undo
	// waits for another restore.
	FailedRestore string `json:"failedRestore,omitempty"`
}
