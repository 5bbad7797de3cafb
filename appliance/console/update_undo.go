package console

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"roost/appliance/api"
)

func undoAction() action {
	return action{
		path: "/updates/{update}/undo", title: "Undo the update", verb: "roost update undo {update}",
		back: "/updates", typed: true, effect: undoEffect,
		body: func(*page) any { return api.UndoRequest{AcceptLoss: true} }, // the confirmed effect includes the loss
	}
}

func undoEffect(p *page) (*effect, error) {
	var plan api.UndoPlan
	path := p.pathFor("/v1/updates/%s/undo", "update")
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, path, api.UndoRequest{DryRun: true}, &plan)
	if problem := (*api.Problem)(nil); errors.As(err, &problem) && problem.Hint != "" &&
		(api.Conflict.In(err) || api.NotFound.In(err)) {
		return &effect{Blockers: []string{problem.Detail, problem.Hint}}, nil
	}
	if err != nil {
		return nil, err
	}
	e := &effect{Warnings: plan.Update.Notes, Undo: "Clear the release on each host, and start the update again."}
	for _, h := range plan.Update.Hosts {
		parts := []string{h.Name + " restarts into its previous release", h.Note}
		e.Effects = append(e.Effects, join(slices.DeleteFunc(parts, empty)))
	}
	if !plan.Loses {
		e.Stays = []string{plan.Summary()}
		return e, nil
	}
	e.Lost = []string{plan.Summary()}
	e.Undo = "The lost changes cannot be recovered."
	for _, c := range plan.Changes {
		e.Lost = append(e.Lost, "the "+c.Kind+" "+cmp.Or(c.Name, c.ID)+" was "+c.Change)
	}
	return e, nil
}
