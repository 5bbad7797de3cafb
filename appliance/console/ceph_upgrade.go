package console

import (
	"errors"
	"net/http"

	"roost/appliance/api"
)

const upgradeCall = "/v1/ceph/upgrade"

func cephUpgradeAction() action {
	return action{
		path: "/services/ceph/upgrade", title: "Finish the upgrade of Ceph", verb: "roost update finish",
		back: "/services/ceph", call: upgradeCall, typed: true, effect: cephUpgradeEffect,
		body: func(*page) any { return api.CephUpgradeRequest{Schema: 1} },
	}
}

func cephUpgradeEffect(p *page) (*effect, error) {
	var version api.CephVersion
	preview := api.CephUpgradeRequest{Schema: 1, DryRun: true}
	err := p.console.config.API.Call(p.ctx, p.session, http.MethodPost, upgradeCall, preview, &version)
	switch problem := (*api.Problem)(nil); {
	case api.Conflict.In(err) && errors.As(err, &problem):
		return &effect{Blockers: []string{problem.Detail, problem.Hint}}, nil
	case err != nil:
		return nil, err
	case version.Stage != "":
		return &effect{Blockers: []string{"the upgrade is already in progress"}}, nil
	}
	return &effect{
		Warnings: []string{version.Warning()},
		Effects:  []string{"the monitors, managers, OSDs, metadata servers and gateways start, in that order"},
		Stays:    []string{"all volumes, files and objects"},
		Undo:     "It cannot be undone.",
	}, nil
}
