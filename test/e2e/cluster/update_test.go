package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// update installs release 2 on all hosts but a witness. With Kubernetes, no request to the service may fail.
func (s *site) update(ctx context.Context) error {
	start := time.Now()
	if err := s.Roost(ctx, "update", "start", s.Digest("2"), "--parallelism", "3", "--wait"); err != nil {
		return err
	}
	for _, name := range s.except(witness) {
		if err := s.awaitHost(ctx, name, s.Runs("2")); err != nil {
			return err
		}
	}
	if err := s.awaitHealed(ctx); err != nil {
		return err
	}
	s.measure("rolling update", start, nil, rbdImage, cephFS, bucket)
	if !s.kubernetes {
		return nil
	}
	s.measure("rolling update", start, nil, kubernetesAPI)
	var errs []error
	for _, k := range []kind{podService, loadBalancer} {
		requests := s.ledger.ofKind(k).since(start)
		failed := requests.failed()
		s.Figure(fmt.Sprint("rolling update: failed requests to ", k),
			fmt.Sprintf("%d of %d", len(failed), len(requests)))
		for _, r := range failed[:min(len(failed), 10)] {
			errs = append(errs, fmt.Errorf("a request to %s failed at %s", k, r.at.Format(time.TimeOnly)))
		}
	}
	if err := errors.Join(errs...); err != nil {
		s.T.Error(err) // the records are still verified
	}
	return nil
}
