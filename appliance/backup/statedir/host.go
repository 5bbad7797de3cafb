package statedir

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"slices"
	"strings"

	"roost/appliance/api"
	"roost/images"
)

const program = "/usr/bin/roostd"

// Host is the directories of this host.
type Host struct {
	Paths  []string         // paths from [Declared]
	Groups []images.Service // service groups of the release
	// Undeclared finds the data in all other directories; it may be nil.
	Undeclared *Undeclared
	// Run executes [Serve] outside the sandbox; nil: in a transient unit.
	Run func(ctx context.Context, in io.Reader, out io.Writer) error
}

// Report adds the directories to a report, so that the site also knows them while the host is down.
func (h Host) Report(ctx context.Context, report *api.Report) error {
	for _, path := range h.Paths {
		report.Supports = append(report.Supports, api.DirectoryFeature+path)
	}
	for _, g := range h.Groups {
		if slices.Contains(h.Paths, g.Data.Path) {
			report.Supports = append(report.Supports, api.GroupDataFeature+g.Name+g.Data.Path)
		}
	}
	if h.Undeclared == nil {
		return nil
	}
	return h.Undeclared.Report(ctx, report)
}

// Identify returns the ID of a directory. It creates one at the first call.
func (h Host) Identify(ctx context.Context, path string) (string, error) {
	var id strings.Builder
	err := h.call(ctx, request{Action: actionIdentify, Path: path}, &bytes.Reader{}, &id)
	return id.String(), err
}

// Read writes the files of a directory as they were at one instant, in the format of package tarstream.
func (h Host) Read(ctx context.Context, path string, to io.Writer) error {
	return h.call(ctx, request{Action: actionRead, Path: path}, &bytes.Reader{}, to)
}

// Write replaces the files of a directory with those of a complete stream, and gives it an ID. Without replace, it must
// be empty.
func (h Host) Write(ctx context.Context, path, id string, replace bool, from io.Reader) error {
	return h.call(ctx, request{Action: actionWrite, Path: path, ID: id, Replace: replace}, from, io.Discard)
}

func (h Host) call(ctx context.Context, r request, from io.Reader, to io.Writer) error {
	if !slices.Contains(h.Paths, r.Path) {
		return fmt.Errorf("its release does not declare %.200q, only %s", r.Path, strings.Join(h.Paths, ", "))
	}
	for _, g := range h.Groups {
		r.Volumes = append(r.Volumes, g.Data.Path)
		r.GroupUnits = append(r.GroupUnits, g.AllUnits()[:len(g.Units)]...)
	}
	text, _ := json.Marshal(r) // these types always encode
	run := h.Run
	if run == nil {
		run = runInUnit
	}
	return run(ctx, io.MultiReader(bytes.NewReader(text), from), to)
}

// runInUnit runs roostd directory. Whatever ends that, the unit then releases the services that it has held.
func runInUnit(ctx context.Context, in io.Reader, out io.Writer) error {
	unit := "roost-directory-" + rand.Text()
	command := exec.CommandContext(ctx, "systemd-run", "--quiet", "--collect", "--pipe", "--wait", "--unit="+unit,
		"--property=RuntimeDirectory="+unit, "--property=ExecStopPost="+program+" release-services",
		program, "directory")
	var messages strings.Builder
	command.Stdin = in
	command.Stdout = out
	command.Stderr = &messages
	command.Cancel = exec.Command("systemctl", "stop", unit).Run
	err := command.Run()
	if reason := strings.TrimSpace(messages.String()); err != nil && reason != "" {
		return errors.New(reason)
	}
	return err
}
