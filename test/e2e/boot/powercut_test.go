package boot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/lab"
	"roost/test/e2e"
	"roost/test/powercut"
	"roost/updater"
)

const (
	cutBoots    = 40  // disks that are booted
	cutMachines = 2   // booted at a time
	cutSeeds    = 200 // states of each kind that are checked between two flushes
)

// TestPowerCuts records the disk writes of an update, a rollback and another update. It checks the states that a power
// cut could have left, and boots a sample of them.
func TestPowerCuts(t *testing.T) {
	s := start(t, "power-cuts")
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", WriteLog: true})})
	s.InstallPair()
	s.Step("record the worker's disk", s.record)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("roll back on request, and take release 2 again", s.RequestedRollback)
	s.Step("stop recording", s.stopRecording)
	s.Step("cut the power at every moment of the recording", s.powerCuts)
}

func (s *site) recording() lab.Recording {
	return lab.Recording{Dir: s.Path("recording")}
}

// record starts to record the writes to the worker's disk.
func (s *site) record(ctx context.Context) error {
	if err := os.MkdirAll(s.recording().Dir, 0o700); err != nil {
		return err
	}
	return s.Worker.Record(ctx, s.recording())
}

// stopRecording also checks that the recording reproduces the disk.
func (s *site) stopRecording(ctx context.Context) error {
	return s.Worker.StopRecording(ctx, func() error {
		return powercut.Record{Base: s.recording().Base(), Log: s.recording().Log()}.Matches(s.Worker.DiskPath())
	})
}

// powerCuts checks the disk states of the entire recording, and boots a sample. Each must boot the version that the
// model predicts.
func (s *site) powerCuts(ctx context.Context) error {
	s.AllowIdle(20 * time.Minute) // the model prints nothing
	for _, m := range []*lab.Machine{s.Worker, s.Controller} {
		if err := m.PowerOff(); err != nil { // they are not needed any more
			return err
		}
	}
	record := powercut.Record{Base: s.recording().Base(), Log: s.recording().Log()}
	for _, n := range []string{"1", "2"} {
		v, err := s.version(ctx, n)
		if err != nil {
			return err
		}
		record.Versions = append(record.Versions, v)
	}
	record.Good = record.Versions[0].Name
	start := time.Now()
	proof, err := powercut.Prove(ctx, record, cutSeeds, cutBoots)
	if err != nil {
		return err
	}
	s.Figure("disk states checked", fmt.Sprintf("%d at %d flushes, in %s",
		proof.States, proof.Flushes, e2e.Since(start)))
	fmt.Fprintf(s.Out, "      all %d disk states (%d writes and %d flushes) are bootable: %v\n", proof.States,
		proof.Entries-proof.Flushes, proof.Flushes, proof.Up)
	if len(proof.Sample) < cutBoots || len(proof.Up) != len(record.Versions) {
		return fmt.Errorf("the recording is too short: %d states to boot, versions %v", len(proof.Sample), proof.Up)
	}
	if err := s.checkStates(ctx, record, proof.Sample); err != nil {
		return err
	}
	start = time.Now()
	if err := s.bootSample(ctx, record, proof.Sample[:cutBoots]); err != nil {
		return err
	}
	s.Figure("machines booted after a power cut", fmt.Sprintf("%d, in %s", cutBoots, e2e.Since(start)))
	return nil
}

// checkStates checks the state partition of each sample, and counts the phases in their update journals.
func (s *site) checkStates(ctx context.Context, record powercut.Record, samples []powercut.Sample) error {
	start, phases := time.Now(), map[updater.Phase]int{}
	for _, sample := range samples {
		phase, err := record.CheckState(ctx, sample.State, s.Path("state.raw"))
		if err != nil {
			return err
		}
		phases[phase]++
	}
	fmt.Fprintf(s.Out, "      the state partition is intact in all %d, checked in %s; update phases: %v\n",
		len(samples), e2e.Since(start), phases)
	return os.Remove(s.Path("state.raw"))
}

// version describes release n for the model.
func (s *site) version(ctx context.Context, n string) (powercut.Version, error) {
	r, err := s.Open(ctx, n)
	if err != nil {
		return powercut.Version{}, err
	}
	return powercut.Version{Name: string(r.Document.Version), UKI: r.Document.UKI.Digest,
		RootHash: r.Document.RootHash}, nil
}

// bootSample boots a machine for each sample, and continues after a failure.
func (s *site) bootSample(ctx context.Context, record powercut.Record, samples []powercut.Sample) error {
	var group errgroup.Group
	group.SetLimit(cutMachines)
	for n, sample := range samples {
		group.Go(func() error {
			start := time.Now()
			up, err := s.bootState(ctx, fmt.Sprintf("cut%d", n), record, sample.State)
			if err == nil && up != sample.Version {
				err = fmt.Errorf("%s booted, but the model predicts %s", up, sample.Version)
			}
			if err != nil {
				err = fmt.Errorf("power cut at %+v with %q on the ESP: %w", sample.State, sample.Offered, err)
				fmt.Fprintf(s.Out, "      FAILED: %v\n", err)
				return err
			}
			fmt.Fprintf(s.Out, "      power cut at write %d of the log, %q on the ESP: %s is up after %s\n",
				sample.State.Cut, sample.Offered, up, e2e.Since(start))
			return nil
		})
	}
	return group.Wait()
}

// bootState boots a disk state, and returns the version that roostd prints. The machine has no network, because it has
// the worker's identity.
func (s *site) bootState(
	ctx context.Context, name string, record powercut.Record, state powercut.State,
) (version string, err error) {
	m, err := s.Lab.Add(lab.Spec{Name: name, Image: record.Base, Vars: s.recording().Variables()})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, m.Remove()) }()
	if err := record.Restore(state, m.DiskPath()); err != nil {
		return "", err
	}
	if err := m.SetCable(false); err != nil {
		return "", err
	}
	if err := m.PowerOn(ctx); err != nil {
		return "", err
	}
	up, err := awaitConsole(ctx, m, runsLine)
	if err != nil {
		return "", err
	}
	return up[1], nil
}

// runsLine matches the line that roostd prints on the console when it has started.
var runsLine = regexp.MustCompile(`roost: worker-0 of site ` + e2e.SiteName + ` runs edge (\S+)`)
