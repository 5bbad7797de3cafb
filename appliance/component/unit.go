package component

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"
)

// UnitDir is the directory of the components' units, relative to the root. It is volatile.
const UnitDir = "run/systemd/system"

// Unit is a systemd service of a component (systemd.service(5)).
type Unit struct {
	Name        string // kubelet.service
	Description string
	Head        []string    // lines of [Unit]
	Program     []string    // program and arguments; empty if Lines has the commands
	Credentials [][2]string // LoadCredential entries: name, path relative to the root
	Lines       []string    // lines of [Service]
	Reads       []string    // files that the service opens itself, relative to the root
}

// InImage reports whether the release ships the unit file, so that a component only starts and stops the unit.
func (u Unit) InImage() bool { return len(u.Program) == 0 && len(u.Lines) == 0 }

// File returns the unit's file.
func (u Unit) File() File {
	lines := []string{"[Unit]"}
	if u.Description != "" {
		lines = append(lines, "Description="+u.Description)
	}
	lines = append(append(lines, u.Head...), "[Service]")
	if len(u.Program) > 0 {
		lines = append(lines, "ExecStart="+strings.Join(u.Program, " \\\n  "))
	}
	for _, c := range u.Credentials {
		lines = append(lines, "LoadCredential="+c[0]+":/"+c[1])
	}
	return File{Path: UnitDir + "/" + u.Name, Mode: 0o644, Text: strings.Join(append(lines, u.Lines...), "\n") + "\n"}
}

// Inputs lists the files, relative to the root, that the service reads when it starts.
func (u Unit) Inputs() []string {
	if u.InImage() {
		return u.Reads
	}
	list := append([]string{UnitDir + "/" + u.Name}, u.Reads...)
	for _, c := range u.Credentials {
		list = append(list, c[1])
	}
	return list
}

// Start returns the step that starts a unit, and restarts it after its inputs change. The step succeeds in the given
// systemd states. It does not interrupt a start that is in progress with the current inputs.
func Start(m Machine, root string, u Unit, states ...string) Step {
	return Step{
		Name:  "start " + strings.TrimSuffix(u.Name, ".service"),
		Check: func(ctx context.Context) error { return Runs(ctx, m, root, u, states...) },
		Apply: func(ctx context.Context) error {
			if Runs(ctx, m, root, u, "activating") == nil {
				return nil
			}
			return m.StartUnit(ctx, u.Name)
		},
	}
}

// A unit is in a crash loop if systemd has restarted it crashLoop times, and it has no process or one younger
// than stableAfter.
const (
	crashLoop   = 3
	stableAfter = 20 * time.Second
)

// Stable returns the step that fails while one of the units is in a crash loop. Other steps can miss that, because
// such a unit is active most of the time. The component counts as serving; its other steps decide if it does not.
func Stable(m Machine, units func() []string) Step {
	return Step{Name: "stable services", Serves: Always, Check: func(ctx context.Context) error {
		for _, unit := range units() {
			if err := CrashLoop(ctx, m, unit); err != nil {
				return err
			}
		}
		return nil
	}}
}

// CrashLoop returns an error if a unit is known to be in a crash loop.
func CrashLoop(ctx context.Context, m Machine, unit string) error {
	counter, ok := m.(interface {
		Restarts(ctx context.Context, unit string) (int, error)
	})
	if !ok {
		return nil
	}
	n, err := counter.Restarts(ctx, unit)
	if err != nil || n < crashLoop {
		return nil
	}
	started, err := m.UnitStarted(ctx, unit)
	if age := time.Since(started); err != nil || !started.IsZero() && (age < 0 || age >= stableAfter) {
		return nil
	}
	return fmt.Errorf("%s keeps failing and restarting; see 'roost host logs HOST --unit %[1]s'", unit)
}

// Confinement returns the [Service] sandboxing options that apply to all components. Lines in more add options or
// override those of the same name. The order is fixed, so that units do not differ between releases.
func Confinement(more ...string) (lines []string) {
	for _, setting := range []string{
		"DynamicUser", "User", "Group", "NoNewPrivileges=yes", "ProtectSystem=strict", "ReadWritePaths",
		"ProtectHome=yes",
		"PrivateTmp=yes", "PrivateDevices", "ProtectKernelTunables=yes", "ProtectKernelModules=yes",
		"ProtectKernelLogs",
		"ProtectControlGroups=yes", "ProtectClock", "ProtectHostname", "RestrictSUIDSGID=yes", "RestrictRealtime=yes",
		"RestrictNamespaces", "LockPersonality=yes", "MemoryDenyWriteExecute", "RestrictAddressFamilies",
		"CapabilityBoundingSet", "SystemCallArchitectures=native", "UMask",
	} {
		name, _, common := strings.Cut(setting, "=")
		i := slices.IndexFunc(more, func(line string) bool { return strings.HasPrefix(line, name+"=") })
		switch {
		case i >= 0:
			lines = append(lines, more[i])
		case common:
			lines = append(lines, setting)
		}
	}
	return lines
}
