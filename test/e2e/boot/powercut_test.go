package boot

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/lab"
	"roost/test/e2e"
	"roost/test/powercut"
	"roost/test/scenario"
	"roost/updater"
)

const (
	cutBoots    = 40  // disks that are booted
	cutMachines = 2   // booted at a time
	cutSeeds    = 200 // states of each kind that are checked between two flushes

	// cutLimit ends a boot that hangs. The step cannot detect it, because the other machines make progress.
	cutLimit = 10 * time.Minute
)

// cutScenario names the directory in which the recording is kept between the two parts.
const cutScenario = "power-cuts"

// TestRecordUpdate records the disk writes of an update, a rollback and another update, and saves them for
// [TestPowerCuts].
func TestRecordUpdate(t *testing.T) {
	s := start(t, "power-cuts/record")
	s.Virtual = true
	s.BuildEdge("2")
	s.MakeSite([]e2e.Machine{e2e.Container("c1", "1"), e2e.VM(lab.Spec{Name: "m2", WriteLog: true})})
	s.InstallPair()
	s.Step("record the worker's disk", s.record)
	s.Step("update both hosts to release 2, the controller last", s.Update)
	s.Step("roll back on request, and take release 2 again", s.RequestedRollback)
	s.Step("stop recording", s.stopRecording)
	if !t.Failed() { // a lab that was held after a failure may have been repaired
		s.Step("save the recording", s.saveRecording)
	}
}

// TestPowerCuts checks the states that a power cut could have left during the recording, and boots a sample of them.
// Each must boot the version that the model predicts.
func TestPowerCuts(t *testing.T) {
	s := start(t, "power-cuts/boot")
	s.Virtual = true
	record, err := s.loadRecording()
	if err != nil {
		t.Fatal(err)
	}
	s.BuildEdge() // the lab needs the fixture's keys
	s.Step("make the lab", s.MakeLab)
	var samples []powercut.Sample
	s.Step("cut the power at every moment of the recording", func(ctx context.Context) (err error) {
		samples, err = s.prove(ctx, record)
		return err
	})
	s.Step("check the state partition of a sample",
		func(ctx context.Context) error { return s.checkStates(ctx, record, samples) })
	s.Step("boot the sample", func(ctx context.Context) error { return s.bootSample(ctx, record, samples) })
	if !t.Failed() {
		s.Step("remove the recording", func(context.Context) error { return os.RemoveAll(s.recording().Dir) })
	}
}

func (s *site) recording() lab.Recording {
	dir, err := scenario.SavedDir(cutScenario)
	if err != nil {
		s.T.Fatal(err)
	}
	return lab.Recording{Dir: dir}
}

// versionsFile describes the releases of the recording, the one that ran at its start first.
func (s *site) versionsFile() string { return filepath.Join(s.recording().Dir, "versions.json") }

// record starts to record the writes to the worker's disk, and replaces any earlier recording.
func (s *site) record(ctx context.Context) error {
	if err := os.RemoveAll(s.recording().Dir); err != nil {
		return err
	}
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

// saveRecording adds the versions, because a later run signs its releases with other keys.
func (s *site) saveRecording(ctx context.Context) error {
	var versions []powercut.Version
	for _, n := range []string{"1", "2"} {
		v, err := s.version(ctx, n)
		if err != nil {
			return err
		}
		versions = append(versions, v)
	}
	text, err := json.Marshal(versions)
	if err != nil {
		return err
	}
	if err := os.WriteFile(s.versionsFile(), text, 0o600); err != nil {
		return err
	}
	return scenario.MarkSaved(cutScenario, os.Getenv(scenario.SourcesVariable), "record")
}

func (s *site) loadRecording() (powercut.Record, error) {
	record := powercut.Record{Base: s.recording().Base(), Log: s.recording().Log()}
	if scenario.SavedPart(cutScenario, os.Getenv(scenario.SourcesVariable)) != "record" {
		return record, errors.New("there is no recording of these sources; run make soak NAME=power-cuts")
	}
	text, err := os.ReadFile(s.versionsFile())
	if err != nil {
		return record, err
	}
	if err := json.Unmarshal(text, &record.Versions); err != nil {
		return record, err
	}
	record.Good = record.Versions[0].Name
	return record, nil
}

// prove checks the disk states of the entire recording with the model, and returns the sample.
func (s *site) prove(ctx context.Context, record powercut.Record) ([]powercut.Sample, error) {
	s.AllowIdle(25 * time.Minute) // the model prints nothing
	start := time.Now()
	proof, err := powercut.Prove(ctx, record, cutSeeds, cutBoots)
	if err != nil {
		return nil, err
	}
	s.Figure("disk states checked", fmt.Sprintf("%d at %d flushes, in %s",
		proof.States, proof.Flushes, e2e.Since(start)))
	fmt.Fprintf(s.Out, "      all %d disk states (%d writes and %d flushes) are bootable: %v\n", proof.States,
		proof.Entries-proof.Flushes, proof.Flushes, proof.Up)
	if len(proof.Sample) < cutBoots || len(proof.Up) != len(record.Versions) {
		return nil, fmt.Errorf("the recording is too short: %d states to boot, versions %v",
			len(proof.Sample), proof.Up)
	}
	return proof.Sample, nil
}

// checkStates checks the state partition of each sample, and counts the phases in their update journals.
func (s *site) checkStates(ctx context.Context, record powercut.Record, samples []powercut.Sample) error {
	start := time.Now()
	phases := map[updater.Phase]int{}
	for _, sample := range samples {
		phase, err := record.CheckState(ctx, sample.State, s.Path("state.raw"))
		if err != nil {
			return err
		}
		phases[phase]++
		s.Progress(fmt.Sprint("checked ", sample.State))
	}
	if len(phases) < 2 { // a missing journal counts as idle
		return fmt.Errorf("want several phases in the update journals, got %v", phases)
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
	began := time.Now()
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
	if err := group.Wait(); err != nil {
		return err
	}
	s.Figure("machines booted after a power cut", fmt.Sprintf("%d, in %s", len(samples), e2e.Since(began)))
	return nil
}

// bootState boots a disk state, and returns the version that roostd prints. The machine has no network, because it has
// the worker's identity.
func (s *site) bootState(
	ctx context.Context, name string, record powercut.Record, state powercut.State,
) (version string, err error) {
	if err := ctx.Err(); err != nil {
		return "", err
	}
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
	ctx, cancel := context.WithTimeout(ctx, scenario.Stretch(cutLimit))
	defer cancel()
	up, err := awaitConsole(ctx, m, runsLine)
	if err != nil {
		return "", err
	}
	return up[1], nil
}

// runsLine matches the line that roostd prints on the console when it has started.
var runsLine = regexp.MustCompile(`roost: worker-0 of site ` + e2e.SiteName + ` runs edge (\S+)`)
