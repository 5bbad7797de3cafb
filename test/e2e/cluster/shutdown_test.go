package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
)

// shutdownSteps shut down three hosts with Ceph and a database, twice. The second time the active controller fails.
func (s *site) shutdownSteps(d *database) {
	s.T.Helper()
	insert := func(ctx context.Context) error { return s.await(ctx, func() error { return d.insert(ctx) }) }
	s.Step("it stores a row", insert)
	s.Step("the site shuts down", func(ctx context.Context) error { return s.shutDown(ctx, nil) })
	s.Step("two hosts return: PostgreSQL starts, after a clean stop", func(ctx context.Context) error {
		if err := s.powerOn(ctx, third, second); err != nil {
			return err
		}
		if err := insert(ctx); err != nil {
			return err
		}
		host, err := s.AwaitInstance(ctx, "db")
		if err != nil {
			return err
		}
		return s.Script(ctx, s.machines[host], "! journalctl --boot --unit db | grep 'not properly shut down'")
	})
	s.Step("the first host returns", s.returnUnattended)
	s.Step("no host was late", s.checkNoneLate)
	s.Step("the site shuts down although its active controller fails", func(ctx context.Context) error {
		active, err := s.Active(ctx)
		if err != nil {
			return err
		}
		return s.shutDown(ctx, func() error { return s.powerOff(active) })
	})
	s.Step("all hosts return", s.returnUnattended)
	s.Step("no row is lost", func(ctx context.Context) error {
		if err := insert(ctx); err != nil {
			return err
		}
		return d.checkRows(ctx)
	})
}

// podShutdownSteps shut down Kubernetes and Ceph while pods write to volumes.
func (s *site) podShutdownSteps() {
	s.T.Helper()
	var before string
	pods := func(ctx context.Context) (string, error) {
		return s.kubectl(ctx, "get", "pods", "--selector=app=writer", "--output=jsonpath={.items[*].metadata.uid}")
	}
	s.Step("the site shuts down", func(ctx context.Context) (err error) {
		before, err = pods(ctx)
		if err != nil {
			return err
		}
		return s.shutDown(ctx, nil)
	})
	s.Step("all hosts return", s.returnUnattended)
	s.Step("no host was late", s.checkNoneLate)
	s.Step("the same pods write again", func(ctx context.Context) error {
		if err := s.awaitHealed(ctx); err != nil {
			return err
		}
		after, err := pods(ctx)
		if err == nil && after != before {
			err = fmt.Errorf("the pods were %s, and are %s", before, after)
		}
		return err
	})
}

// shutDown requests a shutdown, injects a fault unless that is nil, and waits until all machines are off.
func (s *site) shutDown(ctx context.Context, inject func() error) error {
	if err := s.Roost(ctx, "site", "shutdown", "--dry-run"); err != nil {
		return err
	}
	s.shutdownAt = time.Now()
	err := s.Roost(ctx, "site", "shutdown", "--force", "--timeout", "3m")
	if err == nil && inject != nil {
		err = inject()
	}
	if err != nil {
		return err
	}
	s.AllowIdle(3 * time.Minute)
	err = s.await(ctx, func() error {
		all := append(s.except(), s.workers...)
		if on := slices.DeleteFunc(all, func(h string) bool { return !s.machines[h].Running() }); len(on) > 0 {
			return fmt.Errorf("%v are running", on)
		}
		return nil
	})
	name := "from the request until all hosts are off"
	if inject != nil {
		name += ", with a failover"
	}
	s.Figure(name, time.Since(s.shutdownAt).Round(time.Second).String())
	return err
}

// returnUnattended powers all hosts on, and checks that no request, lock or fence remains.
func (s *site) returnUnattended(ctx context.Context) error {
	if err := s.powerOn(ctx, s.hosts...); err != nil {
		return err
	}
	if err := s.awaitHealthy(ctx); err != nil {
		return err
	}
	for _, name := range s.hosts {
		if err := s.awaitHost(ctx, name, func(h *api.Host) error {
			if h.Restart != nil || h.Lock != nil || h.ShutdownStage != "" {
				return fmt.Errorf("it has request %v, lock %v, stage %q", h.Restart, h.Lock, h.ShutdownStage)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkNoneLate checks that the shutdown reached its last stage without a timeout or a fence.
func (s *site) checkNoneLate(ctx context.Context) error {
	var records []api.Record
	if err := s.Query(ctx, &records, "audit"); err != nil {
		return err
	}
	records = slices.DeleteFunc(records, func(r api.Record) bool { return r.Time.Before(s.shutdownAt) })
	for _, r := range records {
		if r.Action == "fence host" || strings.Contains(r.Detail, "after a timeout") {
			return fmt.Errorf("the audit log has %s: %s", r.Action, r.Detail)
		}
	}
	if !slices.ContainsFunc(records, func(r api.Record) bool { return r.Detail == "stage "+string(api.PowerOffAll) }) {
		return errors.New("the audit log does not have the last stage")
	}
	return nil
}
