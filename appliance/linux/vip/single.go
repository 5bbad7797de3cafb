package vip

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"

	"roost/images/sleep"
)

// Hold holds the address of a service group's instance until ctx ends, and fails if another machine has it. It calls
// held whenever it has added the address: at first, when its link returns, and after this process was frozen.
func Hold(ctx context.Context, prefix netip.Prefix, probe bool, log *slog.Logger, held func()) error {
	h := New(slog.New(slog.DiscardHandler))
	probes := 0
	logged := false
	if probe {
		probes = fullProbes
	}
	for {
		err := h.hold(ctx, prefix, probes, func() {
			// After an interruption, another host may have taken it over.
			probes = quickProbes
			logged = false
			log.Info("holding the address", "address", prefix.Addr())
			held()
		})
		if _, conflict := errors.AsType[*conflictError](err); conflict {
			return fmt.Errorf("cannot hold the address %s: %w", prefix.Addr(), err)
		}
		if err != nil && !logged {
			logged = true
			log.Warn("the address is not held; retrying", "address", prefix.Addr(), "error", err)
		}
		if !sleep.For(ctx, renewInterval) {
			return nil
		}
	}
}
