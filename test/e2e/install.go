package e2e

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// startSeed serves the first release to the one machine that the site file names.
func (s *Site) startSeed(ctx context.Context, flags ...string) error {
	out, err := os.Create(s.Path("seed.log"))
	if err != nil {
		return err
	}
	defer out.Close() // the seed has a descriptor of its own
	s.seed = s.Command(ctx, "pxe", "serve", "--depot", s.Depot("1"), "--release", s.Digest("1"), "--seed",
		s.Path("site", "site.yaml"))
	s.seed.Args = append(s.seed.Args, flags...)
	s.seed.Stdout = out
	s.seed.Stderr = out
	s.seed.Cancel = func() error { return s.seed.Process.Signal(os.Interrupt) }
	return s.Lab.Start(s.seed)
}

// endSeed demands that the seed ends by itself, now that the first controller runs.
func (s *Site) endSeed() error {
	seed := s.seed
	s.seed = nil
	if err := seed.Wait(); err != nil {
		return fmt.Errorf("the seed does not exit cleanly after the first controller has taken over: %w", err)
	}
	return nil
}

// stopSeed ends a seed whose controller never came.
func (s *Site) stopSeed() {
	if s.seed == nil || s.seed.Process == nil {
		return
	}
	if err := s.seed.Process.Signal(os.Interrupt); err == nil {
		_ = s.seed.Wait() // it was told to stop; how it says so does not matter
	}
	s.seed = nil
}

// WithSeed serves the first release while install runs, which must wait until the first controller responds.
func (s *Site) WithSeed(ctx context.Context, install func() error) error {
	if err := s.startSeed(ctx); err != nil {
		return err
	}
	if err := install(); err != nil {
		return err
	}
	return s.endSeed()
}

// InstallController boots a blank machine from the network and waits until it runs the site.
func (s *Site) InstallController(ctx context.Context) error { return s.SeedController(ctx) }

// SeedController does it; flags are for roost pxe serve.
func (s *Site) SeedController(ctx context.Context, flags ...string) error {
	return s.seedController(ctx, Serving, flags...)
}

func (s *Site) seedController(ctx context.Context, installed func(*api.Host) error, flags ...string) error {
	if err := s.startSeed(ctx, flags...); err != nil {
		return err
	}
	if err := s.Controller.PowerOn(ctx); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "controller-0", installed); err != nil {
		return err
	}
	if err := s.endSeed(); err != nil {
		return err
	}
	printed, err := os.ReadFile(s.Path("seed.log"))
	if err != nil {
		return err
	}
	_, next, _ := strings.Cut(string(printed), "Next: roost ") // it pushes the release that was served
	next, _, _ = strings.Cut(next, "\n")
	if err := s.Roost(ctx, strings.Fields(next)...); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "list")
}

// DiscoverWorker boots the second blank machine from the controller and times power-on to check-in.
func (s *Site) DiscoverWorker(ctx context.Context) error {
	start := time.Now()
	if err := s.Worker.PowerOn(ctx); err != nil {
		return err
	}
	h, err := s.AwaitHost(ctx, s.Worker.MAC(), Discovered)
	if err != nil {
		return err
	}
	s.Figure("power-on to check-in", Since(start))
	contained := s.Worker.Kind == lab.Container
	if !contained { // its memory is the computer's
		s.ReportVitals(h, 0)
	}
	if !contained && h.SecureBoot != "enabled" {
		return fmt.Errorf("the worker booted with Secure Boot %s", h.SecureBoot)
	}
	return s.Roost(ctx, "host", "list")
}

// InstallWorker approves the discovered worker, and waits until it is in service.
func (s *Site) InstallWorker(ctx context.Context) error {
	h, err := s.AwaitHost(ctx, s.Worker.MAC(), func(*api.Host) error { return nil })
	if err != nil {
		return err
	}
	if err := s.Roost(ctx, "host", "approve", h.Name, "--personality", "worker", "--as", "worker-0"); err != nil {
		return err
	}
	if _, err := s.AwaitHost(ctx, "worker-0", Serving); err != nil {
		return err
	}
	return s.Roost(ctx, "host", "list")
}

// InstallPair are the steps that install the first controller and the worker.
func (s *Site) InstallPair() {
	s.T.Helper()
	s.Step("discover and install the first controller", s.InstallController)
	s.AddWorker()
}

// AddWorker are the steps that discover and install the worker.
func (s *Site) AddWorker() {
	s.T.Helper()
	s.Step("discover the worker", s.DiscoverWorker)
	s.Step("approve and install the worker", s.InstallWorker)
}
