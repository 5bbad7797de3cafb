package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"roost/test/e2e"
)

// volumeMoveSteps move a volume away from a host whose cable is out, first by Ceph's lock and then after roost host
// forget. Leases must be off, so that the old writer still runs when its cable is restored. Two hosts remain.
func (s *site) volumeMoveSteps() {
	s.T.Helper()
	s.Step("a pod on "+first+" writes to a volume", func(ctx context.Context) error {
		if err := s.apply(ctx, "claim.yaml"); err != nil {
			return err
		}
		if err := s.apply(ctx, "pinned.yaml", "HOST", first); err != nil {
			return err
		}
		return s.awaitWriter(ctx, first)
	})
	s.Step("a pod on "+second+" does not get it from a healthy host", s.refuseSecondWriter)
	s.Step(first+" loses its cable: the volume moves by Ceph's lock", func(ctx context.Context) error {
		return s.move(ctx, "Ceph's lock", first, second, func() error { return nil })
	})
	s.Step("the cable is restored: the old writer is fenced", s.restoreWriter(first, second))
	s.Step("the old pod can be deleted, and the site heals", func(ctx context.Context) error {
		if _, err := s.stock(ctx, "", "kubectl", "delete", "pod", "on-"+first, e2e.KubectlTimeout); err != nil {
			return err
		}
		return s.awaitHealthy(ctx)
	})
	s.Step(second+" loses its cable and is forgotten: the volume moves", func(ctx context.Context) error {
		return s.move(ctx, "roost host forget", second, third, func() error { return s.forgetWriter(ctx) })
	})
	s.Step("the cable is restored: the old writer is fenced", s.restoreWriter(second, third))
	s.Step("the volume has all records, of one writer after the other", s.verifyMoved)
}

func (s *site) awaitWriter(ctx context.Context, host string) error {
	since := time.Now()
	return s.await(ctx, func() error {
		if !s.ledger.of(client{movedVolume, host}).since(since).steady() {
			return fmt.Errorf("the pod on %s does not write", host)
		}
		return nil
	})
}

func (s *site) refuseSecondWriter(ctx context.Context) error {
	if err := s.apply(ctx, "pinned.yaml", "HOST", second); err != nil {
		return err
	}
	var refusal string
	if err := s.await(ctx, func() (err error) {
		if len(s.ledger.of(client{movedVolume, second})) > 0 {
			return nil
		}
		refusal, err = s.kubectl(ctx, "get", "events",
			"--field-selector=reason=FailedMount,involvedObject.name=on-"+second,
			"-o", "jsonpath={.items[*].message}")
		if err == nil && !strings.Contains(refusal, "MountDevice") {
			return errors.New("the mount has not been refused")
		}
		return err
	}); err != nil {
		return err
	}
	fmt.Fprintf(s.Out, "      refused: %s\n", refusal)
	if len(s.ledger.of(client{movedVolume, second})) > 0 {
		return errors.New("a second pod has the volume")
	}
	return s.awaitWriter(ctx, first)
}

// move pulls the cable of the writer's host, and waits until the pod on another one writes.
func (s *site) move(ctx context.Context, by, from, to string, then func() error) error {
	start := time.Now()
	if err := s.setCables(false, from); err != nil {
		return err
	}
	if err := then(); err != nil {
		return err
	}
	if err := s.awaitWriter(ctx, to); err != nil {
		return err
	}
	took := s.ledger.of(client{movedVolume, to}).acknowledged()[0].at.Sub(start)
	s.Figure("from the loss of a host until its volume is written elsewhere, by "+by, took.Round(time.Second).String())
	return nil
}

// forgetWriter forgets the second host, which Ceph must blocklist before any other pod asks for its volume.
func (s *site) forgetWriter(ctx context.Context) error {
	h, err := s.AwaitHost(ctx, second, offline)
	if err != nil {
		return err
	}
	if err := s.forget(ctx, second); err != nil {
		return err
	}
	if err := s.await(ctx, func() error {
		list, err := s.stock(ctx, "", "timeout", "60", "ceph", "osd", "blocklist", "ls")
		blocked := func(address string) bool { return strings.Contains(list, "cidr:"+address+":") }
		if err == nil && !slices.ContainsFunc(h.Addresses, blocked) {
			return fmt.Errorf("the blocklist has none of %v", h.Addresses)
		}
		return err
	}); err != nil {
		return err
	}
	return s.apply(ctx, "pinned.yaml", "HOST", third)
}

// restoreWriter returns the step that restores the cable of a former writer's host. The writer must get errors, or be
// stopped by its host; the new one must continue.
func (s *site) restoreWriter(old, current string) func(context.Context) error {
	return func(ctx context.Context) error {
		alive := func() error { return s.Script(ctx, s.machines[old], `grep -qsa 'write[r].py' /proc/[0-9]*/cmdline`) }
		if err := alive(); err != nil {
			return fmt.Errorf("the old writer has ended, so nothing would be shown: %w", err)
		}
		restored := time.Now()
		if err := s.setCables(true, old); err != nil {
			return err
		}
		if err := s.await(ctx, func() error {
			if len(s.ledger.of(client{movedVolume, old}).since(restored)) < 10 && alive() == nil {
				return errors.New("the old writer is blocked")
			}
			return nil
		}); err != nil {
			return err
		}
		moved := s.ledger.of(client{movedVolume, current})[0].at
		results := s.ledger.of(client{movedVolume, old}).since(moved)
		if late := results.acknowledged(); len(late) > 0 {
			return fmt.Errorf("two writers: %s was acknowledged after the volume had moved", late[0].record)
		}
		s.Figure("writes on "+old+" after the move: acknowledged, refused", fmt.Sprint("0, ", len(results)))
		return s.awaitWriter(ctx, current)
	}
}

// verifyMoved reads the volume from a new mount, which a late write of an old writer would have damaged.
func (s *site) verifyMoved(ctx context.Context) error {
	if _, err := s.stock(ctx, "", "kubectl", "delete", "pod", "on-"+third, e2e.KubectlTimeout); err != nil {
		return err
	}
	if err := s.apply(ctx, "pinned.yaml", "HOST", first); err != nil {
		return err
	}
	if err := s.awaitWriter(ctx, first); err != nil {
		return err
	}
	acknowledged := s.ledger.ofKind(movedVolume).acknowledged()
	stored, err := s.stock(ctx, "", "kubectl", "exec", "on-"+first, "--", "/usr/bin/cat", "/volume/records")
	if err != nil {
		return err
	}
	if writers := writersOf(stored); !slices.Equal(writers, []string{first, second, third, first}) {
		err = fmt.Errorf("the volume was written by %v", writers)
	}
	if err != nil {
		return err
	}
	return s.compare(movedVolume, acknowledged, stored)
}
