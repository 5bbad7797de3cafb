package host

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/images/durable"
	"roost/images/sleep"
)

const shutdownFile = "shutdown.json"

// silenceLimit is how long a host waits for its turn to power off while the site does not respond, in seconds.
const silenceLimit = 20

// shutdownRecord is the order of a site's shutdown, persisted before workloads stop.
type shutdownRecord struct {
	api.ShutdownOrder
	Boot string `json:"boot"` // ID of the boot to end; a later one ignores the record

	Alone bool `json:"alone,omitempty"` // the host began the shutdown itself, without an order
}

// SiteShutdowns is the [Part] that stops this host's workloads for a shutdown of the site. They do not start again in
// this boot: the host powers off on the site's order or at the deadline, and restarts if the site has started again
// without it.
//
// A host whose battery is low, and that gets no order, begins the same shutdown with [SiteShutdowns.BeginAlone].
//
// It counts seconds instead of reading a clock. A host that was hung thus asks the site before it powers off.
type SiteShutdowns struct {
	// Stop continues to stop all workloads in place, and returns those that remain.
	Stop     func(context.Context) []string
	Restarts *Restarts // ends the boot; it must precede this part in [Agent.Parts]
	Files    Files
	Boot     string // ID of this boot
	Log      *slog.Logger

	mu      sync.Mutex // guards the fields below
	record  shutdownRecord
	silence int           // seconds since the last order
	stopped bool          // no workload remains
	left    []string      // remaining workloads
	ended   bool          // Restarts has been asked to end the boot
	begun   chan struct{} // closed with the first order of this boot
}

// Load resumes a shutdown of this boot.
func (s *SiteShutdowns) Load() error {
	s.begun = make(chan struct{})
	var record shutdownRecord
	if _, err := durable.ReadJSON(s.Files.Read, shutdownFile, &record); err != nil {
		return fmt.Errorf("cannot read %s: %w", shutdownFile, err)
	}
	if record.ID != "" && record.Boot == s.Boot {
		s.adoptLocked(record)
	}
	return nil
}

func (s *SiteShutdowns) adoptLocked(record shutdownRecord) {
	s.record = record
	s.silence = 0
	if !s.Restarts.held.Swap(true) {
		s.Log.Info("stopping workloads, because the site is shutting down", "id", record.ID)
		close(s.begun)
	}
}

// Apply adopts the site's order.
func (s *SiteShutdowns) Apply(_ context.Context, orders *api.Orders) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	order := orders.SiteShutdown
	switch {
	case order != nil:
		record := shutdownRecord{ShutdownOrder: *order, Boot: s.Boot}
		record.Outage = record.Outage || s.record.Outage
		return s.storeLocked(record)
	case s.record.Alone:
		return nil
	}
	return s.endLocked(false)
}

// BeginAlone begins a shutdown for an outage, unless one is in progress. The host cannot learn when the others have
// stopped their workloads, which may need its disks, so it powers off only at the deadline.
func (s *SiteShutdowns) BeginAlone(timeout time.Duration) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record.ID != "" {
		return nil
	}
	order := api.ShutdownOrder{
		ID: "outage-" + s.Boot, Stage: api.StopWorkloads, SecondsLeft: int(timeout.Seconds()), Outage: true,
	}
	return s.storeLocked(shutdownRecord{ShutdownOrder: order, Boot: s.Boot, Alone: true})
}

// Current returns the shutdown in progress with the time that is left now, or an order without an ID. alone reports
// whether this host follows no order of the site.
func (s *SiteShutdowns) Current() (order api.ShutdownOrder, alone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	order = s.record.ShutdownOrder
	order.SecondsLeft -= s.silence
	return order, s.record.Alone || s.silence > silenceLimit
}

func (s *SiteShutdowns) storeLocked(record shutdownRecord) error {
	before := s.record
	s.adoptLocked(record) // even if the disk fails
	if record.ID == before.ID && record.Stage == before.Stage {
		return nil
	}
	b, err := json.Marshal(s.record)
	if err == nil {
		err = s.Files.Write(shutdownFile, append(b, '\n'))
	}
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", shutdownFile, err)
	}
	return nil
}

// endLocked powers the host off or restarts it, unless it takes no part in a shutdown. The first decision is final.
func (s *SiteShutdowns) endLocked(off bool) error {
	if s.record.ID == "" || s.ended {
		return nil
	}
	err := s.Restarts.accept(&api.Restart{ID: s.record.ID, Now: true, Force: true}, off)
	s.ended = err == nil
	return err
}

// Report adds the stage that this host has completed, and the remaining workloads.
func (s *SiteShutdowns) Report(_ context.Context, r *api.Report) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.record.ID == "" {
		return nil
	}
	if s.stopped || s.record.Stage != api.StopWorkloads {
		r.ShutdownStage = s.record.Stage
	}
	reason := "shutting down with the site"
	if len(s.left) > 0 {
		reason += ", waiting for: " + strings.Join(s.left, "; ")
	}
	r.AddReason(reason)
	return nil
}

// Run waits for a shutdown, and then stops workloads and counts down until ctx ends.
func (s *SiteShutdowns) Run(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-s.begun:
	}
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(func() { // a stop that hangs must not delay the deadline
		for again := true; again; again = sleep.For(ctx, time.Second) {
			s.setLeft(s.Stop(ctx))
		}
	})
	for sleep.For(ctx, time.Second) {
		if err := s.countDown(); err != nil {
			s.Log.Error("cannot power off, retrying", "error", err)
		}
	}
	return nil
}

func (s *SiteShutdowns) setLeft(left []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.left = left
	s.stopped = len(left) == 0
}

// countDown powers off at the deadline. After the first stage it also does so if the site is gone: the other voters
// may have received their last order, and this host has not.
func (s *SiteShutdowns) countDown() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.silence++
	if s.silence > s.record.SecondsLeft || s.record.Stage != api.StopWorkloads && s.silence > silenceLimit {
		return s.endLocked(true)
	}
	return nil
}
