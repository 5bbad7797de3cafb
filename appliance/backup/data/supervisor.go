package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
)

// maxStalls is the number of items in a row on which backupd may stall before the job ends.
const maxStalls = 3

// supervisor runs the backupd of a job. It starts a new one after each failure, so that no item inherits a broken
// connection to Ceph or to the target.
type supervisor struct {
	start   func(context.Context) (Worker, error)
	process Worker // nil if it could not be started

	crashed bool // the process or one of its clients has exited
	stalled bool // the process was ended because it made no progress
	stalls  int  // steps in a row that have stalled
}

// Call sends a request. The response is never nil.
func (s *supervisor) Call(request worker.Request) (*worker.Response, error) {
	if s.process == nil {
		return &worker.Response{}, worker.ErrStopped
	}
	response, err := s.process.Call(request)
	s.stalled = s.stalled || errors.Is(err, worker.ErrStalled)
	s.crashed = !s.stalled && (s.crashed || response.Crashed || errors.Is(err, worker.ErrStopped))
	return response, err
}

// Close ends the process.
func (s *supervisor) Close() {
	if s.process != nil {
		s.process.Close()
		s.process = nil
	}
}

// restart starts a new process, and returns the backups at the target.
func (s *supervisor) restart(ctx context.Context) (api.DataBackups, error) {
	s.Close()
	s.crashed = false
	s.stalled = false
	process, err := s.start(ctx)
	if err != nil {
		return api.DataBackups{}, err
	}
	s.process = process
	response, err := s.Call(worker.Request{List: true})
	return response.Backups, err
}

// afterStep prepares for the next item. It returns an error if the job must end, so that no further VM is frozen for a
// target that has vanished.
func (s *supervisor) afterStep(ctx context.Context, failure error) error {
	if s.stalled {
		s.stalls++
	} else {
		s.stalls = 0
	}
	switch {
	case s.stalls >= maxStalls:
		return fmt.Errorf("%d items in a row have stalled: %w", s.stalls, worker.ErrStalled)
	case failure == nil && !s.crashed && !s.stalled || ctx.Err() != nil:
		return ctx.Err()
	}
	_, err := s.restart(ctx)
	return cmp.Or(ctx.Err(), err)
}
