package vm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/images/depot"
	"roost/test/lab"
	"roost/test/powercut"
	"roost/updater"
)

// How much is judged and booted after the update.
const (
	cutChecks   = 20               // state partitions checked at least
	cutMachines = 2                // booted at a time
	cutLimit    = 15 * time.Minute // for one machine to come up
)

func (j *Journey) recording() lab.Recording {
	return lab.Recording{Dir: cmp.Or(j.Recording, j.path("recording"))}
}

// versionsPath is where a whole recording has the releases that its disk may boot.
func (j *Journey) versionsPath() string { return filepath.Join(j.recording().Dir, "versions.json") }

// record records the worker's disk, from before its update on.
func (j *Journey) record(ctx context.Context) error {
	if j.Cuts == 0 {
		return nil
	}
	if err := os.MkdirAll(j.recording().Dir, 0o700); err != nil {
		return err
	}
	return j.worker.Record(ctx, j.recording())
}

// stopRecording comes when the worker runs release 2 for good.
func (j *Journey) stopRecording(ctx context.Context) error {
	if j.Cuts == 0 {
		return nil
	}
	return j.worker.StopRecording(ctx, func() error {
		return powercut.Record{Base: j.recording().Base(), Log: j.recording().Log()}.Matches(j.worker.DiskPath())
	})
}

// powerCuts judges the disks that a power cut could have left at any moment of the recording, and boots a sample of
// them: each must come up, on the version that the model foretells.
func (j *Journey) powerCuts(ctx context.Context) error {
	if err := j.noteMemory(ctx); err != nil {
		return err
	}
	for _, m := range []*lab.Machine{j.worker, j.controller} {
		if err := m.PowerOff(); err != nil { // they are not needed any more
			return err
		}
	}
	var versions []powercut.Version
	for _, n := range []string{"1", "2"} {
		v, err := j.version(ctx, n)
		if err != nil {
			return err
		}
		versions = append(versions, v)
	}
	text, err := json.Marshal(versions)
	if err != nil {
		return err
	}
	if err := os.WriteFile(j.versionsPath(), text, 0o600); err != nil {
		return err
	}
	return j.cutRecorded(ctx)
}

// cutRecorded judges and boots the disks of a whole recording.
func (j *Journey) cutRecorded(ctx context.Context) error {
	record := powercut.Record{Base: j.recording().Base(), Log: j.recording().Log()}
	text, err := os.ReadFile(j.versionsPath())
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, &record.Versions); err != nil {
		return fmt.Errorf("cannot read %s: %w", j.versionsPath(), err)
	}
	record.Good = record.Versions[0].Name
	start := time.Now()
	seeds := min(2*j.Cuts, 200) // states of each kind between two flushes
	proof, err := powercut.Prove(ctx, record, seeds, max(j.Cuts, cutChecks))
	if err != nil {
		return err
	}
	j.note("  disks judged, each as a power cut could have left it", fmt.Sprintf("%d at %d flushes, in %s",
		proof.States, proof.Flushes, since(start)))
	fmt.Fprintf(j.Out, "      all of %d states of the disk (%d writes and %d flushes) come up: %v\n", proof.States,
		proof.Entries-proof.Flushes, proof.Flushes, proof.Up)
	if len(proof.Sample) < j.Cuts || len(proof.Up) != len(record.Versions) {
		return fmt.Errorf("the recording is too short: %d states to boot, versions %v", len(proof.Sample), proof.Up)
	}
	if err := j.checkStates(ctx, record, proof.Sample); err != nil {
		return err
	}
	start = time.Now()
	if err := j.bootSample(ctx, record, proof.Sample[:j.Cuts]); err != nil {
		return err
	}
	j.note("  machines booted after a power cut", fmt.Sprintf("%d, in %s", j.Cuts, since(start)))
	return nil
}

// checkStates checks the state partition of each sample, and shows how far the update was by its journal.
func (j *Journey) checkStates(ctx context.Context, record powercut.Record, samples []powercut.Sample) error {
	start, phases := time.Now(), map[updater.Phase]int{}
	for _, s := range samples {
		phase, err := record.CheckState(ctx, s.State, j.path("state.raw"))
		if err != nil {
			return err
		}
		phases[phase]++
	}
	fmt.Fprintf(j.Out, "      the state partition is good in all of %d, in %s; the update journal says %v\n",
		len(samples), since(start), phases)
	return os.Remove(j.path("state.raw"))
}

// version is what the judge must know of release n.
func (j *Journey) version(ctx context.Context, n string) (powercut.Version, error) {
	releases, err := depot.Open(ctx, j.path("depot"), depot.Options{})
	if err != nil {
		return powercut.Version{}, err
	}
	defer releases.Close()
	r, err := releases.Get(ctx, j.releases[n])
	if err != nil {
		return powercut.Version{}, err
	}
	return powercut.Version{Name: string(r.Document.Version), UKI: r.Document.UKI.Digest,
		RootHash: r.Document.RootHash}, nil
}

// cutPhases are the main job up to the update of the worker, whose disk is recorded, and then power cuts only; or
// these alone, of a recording that is there.
func (j *Journey) cutPhases() []phase {
	if _, err := os.Stat(j.versionsPath()); err == nil {
		return []phase{
			{"make a lab", func(ctx context.Context) (err error) {
				j.lab, err = lab.Up(ctx, lab.Config{Name: j.Lab, Dir: j.path("lab")})
				return err
			}},
			{"cut the power at every moment of the recording", j.cutRecorded},
		}
	}
	return []phase{
		{"build release 1 and its disk and ISO images", j.build},
		{"make the site and the lab", j.makeSite},
		{"discover and install the first controller by network boot", j.installController},
		{"discover the worker", j.discoverWorker},
		{"approve and install the worker", j.installWorker},
		{"update both machines to release 2, the controller last", j.update},
		{"roll back on request, and take release 2 again", j.requestedRollback},
		{"cut the power at every moment of the worker's update", j.powerCuts},
	}
}

// bootSample boots a machine for each sample, some at a time. One that fails does not keep the others from being
// booted.
func (j *Journey) bootSample(ctx context.Context, record powercut.Record, samples []powercut.Sample) error {
	var group errgroup.Group
	group.SetLimit(cutMachines)
	for n, s := range samples {
		group.Go(func() error {
			start := time.Now()
			up, err := j.bootState(ctx, fmt.Sprintf("cut%d", n), record, s.State)
			if err == nil && up != s.Version {
				err = fmt.Errorf("%s came up, where the model says %s", up, s.Version)
			}
			if err != nil {
				err = fmt.Errorf("power cut at %+v with %q on the ESP: %w", s.State, s.Offered, err)
				fmt.Fprintf(j.Out, "      FAILED: %v\n", err)
				return err
			}
			fmt.Fprintf(j.Out, "      power cut at write %d of the log, %q on the ESP: %s is up after %s\n",
				s.State.Cut, s.Offered, up, since(start))
			return nil
		})
	}
	return group.Wait()
}

// bootState boots a machine with the disk of a state until its daemon says which version runs. The machine has no
// network: it would be taken for the worker.
func (j *Journey) bootState(
	ctx context.Context, name string, record powercut.Record, s powercut.State,
) (version string, err error) {
	m, err := j.lab.Add(lab.Spec{Name: name, Image: record.Base, Vars: j.recording().Variables()})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, m.Remove()) }()
	if err := record.Restore(s, m.DiskPath()); err != nil {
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

// runsLine is what the daemon says on the console when it is up.
var runsLine = regexp.MustCompile(`roost: worker-0 of site journey runs edge (\S+)`)

// awaitConsole waits for a line on the console and returns what the pattern found in it.
func awaitConsole(ctx context.Context, m *lab.Machine, pattern *regexp.Regexp) ([]string, error) {
	ctx, cancel := context.WithTimeout(ctx, cutLimit)
	defer cancel()
	seen := &watcher{pattern: pattern, stop: cancel}
	in, hold := io.Pipe() // nothing is typed
	defer hold.Close()
	if err := m.Console(ctx, in, seen); err != nil {
		return nil, err
	}
	if seen.found == nil {
		log, _ := os.ReadFile(m.ConsoleLog())
		steps := bytes.Join(regexp.MustCompile(`roost: .*`).FindAll(log, 40), []byte("\n")) // of earlier boots, too
		return nil, fmt.Errorf("it is not up after %s; it said\n%s\nand its console ends with\n%s", cutLimit, steps,
			log[max(0, len(log)-4000):])
	}
	return seen.found, nil
}

// watcher looks for a pattern in what is written to it, line by line.
type watcher struct {
	pattern *regexp.Regexp
	stop    func()
	found   []string
	line    []byte
}

func (w *watcher) Write(b []byte) (int, error) {
	w.line = append(w.line, b...)
	for w.found == nil {
		line, rest, whole := bytes.Cut(w.line, []byte("\n"))
		if !whole {
			break
		}
		if found := w.pattern.FindSubmatch(line); found != nil {
			for _, f := range found {
				w.found = append(w.found, string(f))
			}
			w.stop()
		}
		w.line = rest
	}
	return len(b), nil
}
