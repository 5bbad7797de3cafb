package vm

import (
	"context"

	"roost/test/lab"
)

// workerPhases are the main job with one virtual machine, the worker. Its controller is a container. Emulating both
// takes twice as long: over an hour on a slow computer.
func (j *Journey) workerPhases() []phase {
	return []phase{
		{"build two releases of the recipe edge", j.buildShown},
		{"make the site, a container and a virtual machine", j.makeMixed(lab.Spec{Name: "m2", WriteLog: true})},
		{"discover and install the first controller", j.installController},
		{"discover the worker by network boot", j.discoverWorker},
		{"approve and install the worker", j.installWorker},
		{"update both machines to release 2, the controller last", j.update},
		{"refuse bad requests", j.refuseRequests},
		{"release 4 panics while it starts: roll back", j.panicLate},
		{"cut the power at every moment of the worker's update", j.powerCuts},
	}
}

// makeMixed returns the phase that makes a site of a container and this worker.
func (j *Journey) makeMixed(worker lab.Spec) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := j.makeLab(ctx); err != nil {
			return err
		}
		root, err := j.unpack(ctx, "1")
		if err != nil {
			return err
		}
		if j.controller, err = j.lab.Add(lab.Spec{Name: "c1", Kind: lab.Container, Root: root}); err != nil {
			return err
		}
		if j.worker, err = j.lab.Add(worker); err != nil {
			return err
		}
		return j.initSite(ctx)
	}
}
