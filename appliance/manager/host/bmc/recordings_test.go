package bmc

import (
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"

	"roost/appliance/api"
	"roost/appliance/store"
	"roost/test/scenario"
)

var recordings = flag.String("recordings", "testdata/recordings", "directory with one Redfish mockup for each BMC")

// open returns the files of a directory or of a txtar archive.
func (r *rack) open(name string) fs.FS {
	if filepath.Ext(name) != ".txtar" {
		return os.DirFS(name)
	}
	archive, err := txtar.ParseFile(name)
	r.must(err)
	files, err := txtar.FS(archive)
	r.must(err)
	return files
}

// TestRecordings replays mockups in the format of the DMTF's Redfish Mockup Creator. It derives the expected results
// from their files, without following links. A mockup with a file named want must also produce that summary.
func TestRecordings(t *testing.T) {
	entries, err := os.ReadDir(*recordings)
	if len(entries) == 0 {
		t.Fatalf("%s has no recordings: %v", *recordings, err)
	}
	for _, entry := range entries {
		t.Run(entry.Name(), func(t *testing.T) {
			r := newRack(t)
			files := r.open(filepath.Join(*recordings, entry.Name()))
			p := r.replay(files)
			reading, err := r.Sensors(t.Context(), "w0")
			r.must(err)
			got := r.summary(reading)
			t.Log(got)
			p.checkSensors(reading)
			p.checkLog(reading)
			p.checkHealth()
			if want, err := fs.ReadFile(files, "want"); err == nil && got != string(want) {
				t.Errorf("want %s", want)
			}
			for name, q := range quirks() {
				p.set(q)
				if err := p.control(); err != nil {
					t.Errorf("control, with the quirk %q: %v", name, err)
				}
			}
		})
	}
}

func (r *rack) alarms() (lines []string) {
	r.tx(func(tx *store.Tx) {
		for _, a := range store.Alarms().List(tx) {
			scenario.SawAlarm(r.t, a.Kind)
			lines = append(lines, fmt.Sprintln(a.Severity, a.Kind, a.Text))
		}
	})
	slices.Sort(lines)
	return lines
}

func (r *rack) summary(reading *api.Sensors) string {
	text := fmt.Sprintln(len(reading.Sensors), "sensors")
	for _, e := range reading.Events[max(0, len(reading.Events)-3):] {
		text += fmt.Sprintln("log:", e.Text)
	}
	return text + strings.Join(r.alarms(), "")
}

// glob returns the resources whose paths match one of the patterns.
func (p *replay) glob(patterns ...string) map[string]object {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]object{}
	for _, pattern := range patterns {
		names, err := fs.Glob(p.files, pattern+"/index.json")
		p.must(err)
		for _, name := range names {
			out[path.Dir(name)] = p.at(path.Dir(name))
		}
	}
	return out
}

// checkSensors requires each temperature and fan speed of the recording.
func (p *replay) checkSensors(reading *api.Sensors) {
	var recorded, missing []any
	thermal := p.glob("Chassis/*/Thermal", "Chassis/*/*/Thermal")
	for _, o := range thermal {
		recorded = slices.Concat(recorded, field[[]any](o, "Temperatures"), field[[]any](o, "Fans"))
	}
	for name, o := range p.glob("Chassis/*/Sensors/*") {
		if kind := o["ReadingType"]; thermal[path.Join(name, "../../Thermal")] == nil &&
			(kind == "Temperature" || kind == "Rotational") {
			recorded = append(recorded, o)
		}
	}
	for _, o := range recorded {
		name := strings.TrimSpace(strings.ReplaceAll(field[string](o, "Name"), "/", "-"))
		if field[string](o, "Status", "State") == "Enabled" &&
			field[float64](o, "Reading")+field[float64](o, "ReadingCelsius") > 0 &&
			!slices.ContainsFunc(reading.Sensors, func(s api.Sensor) bool { return strings.HasPrefix(s.Name, name) }) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 || reading.Problem != "" {
		p.t.Errorf("sensors: the problem is %q, and %d are missing: %q", reading.Problem, len(missing), missing)
	}
}

// checkLog requires readable entries if a hardware log has any.
func (p *replay) checkLog(reading *api.Sensors) {
	hardware := regexp.MustCompile(`(?i)/(SEL|IML|PlatformLog|Log1)/`)
	for name, o := range p.glob("*/*/LogServices/*/Entries") {
		if hardware.MatchString(name) && len(field[[]any](o, "Members")) > 0 && len(reading.Events) == 0 {
			p.t.Errorf("log: %s was not read", name)
		}
	}
	for _, e := range reading.Events {
		if !strings.Contains(e.Text, " ") {
			p.t.Errorf("log: entry %s is only a code: %q", e.ID, e.Text)
			return
		}
	}
}

// checkHealth requires an alarm if and only if the BMC rates a system or a chassis as unhealthy.
func (p *replay) checkHealth() {
	var unhealthy []string
	for name, o := range p.glob("Systems/*", "Chassis/*") {
		health := field[string](o, "Status", "Health") + field[string](o, "Status", "HealthRollup")
		if strings.ReplaceAll(health, "OK", "") != "" {
			unhealthy = append(unhealthy, name)
		}
	}
	if alarms := p.alarms(); (len(alarms) > 0) != (len(unhealthy) > 0) {
		p.t.Errorf("health: %q are unhealthy, and there are %d alarms", unhealthy, len(alarms))
	}
}

// control powers the host off and on, and boots it from the network.
func (p *replay) control() error {
	p.machine.off.Store(false)
	if err := p.PowerOff(p.t.Context(), "h"); err != nil || p.machine.Running() {
		return fmt.Errorf("the host is not off: %v", err)
	}
	if err := p.PowerOn(p.t.Context(), "h"); err != nil || !p.machine.Running() {
		return fmt.Errorf("the host is not on: %v", err)
	}
	err := p.BootFromNetwork(p.t.Context(), NetworkBoot{Host: "h", By: ann})
	if err != nil || !p.machine.network.Load() {
		return fmt.Errorf("the host has not booted from the network: %v", err)
	}
	return nil
}
