package campaign

import (
	"cmp"
	"fmt"

	"roost/appliance/api"
)

// Operation returns a campaign, as [Summarize] returns it, as an operation. One that is done has ended, although it
// still updates the sites that return.
func Operation(c api.Campaign) api.Operation {
	op := api.Operation{
		ID: c.ID, Kind: api.OperationCampaign, Action: c.Title(), Subject: "sites/" + cmp.Or(c.Select, "all"),
		By: c.By, State: api.Running, Started: c.Started,
	}
	switch c.State {
	case api.Done, api.Aborted:
		op.State = api.Done
		op.Ended = c.Changed
		if c.State == api.Aborted || c.Incomplete() {
			op.State = api.Failed
			op.Error = c.Reason
		}
		if c.State == api.Aborted {
			op.Canceled = true
			op.Code = api.CodeCanceled
		}
		return op
	case api.Paused, api.Stopped:
		op.Code = api.CodePaused
		op.Blocker = c.Reason + "; see roost campaign status " + c.ID
	}
	finished := c.Count(api.TaskDone, api.TaskFailed, api.TaskSkipped)
	op.Step = fmt.Sprintf("wave %d, %d of %d sites have finished", c.Wave, finished, c.Count())
	op.Progress = 100 * finished / max(c.Count(), 1)
	op.Cancelable = true
	return op
}
