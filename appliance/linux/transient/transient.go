// Package transient runs programs as transient units of systemd. Unlike package linux, it compiles on all systems.
package transient

import (
	"context"
	"os/exec"
	"time"
)

// Command returns a command that runs a program as a transient unit, outside the caller's sandbox, with the
// command's standard streams. Each property is an assignment, such as User=nobody. The unit is stopped when ctx ends.
func Command(ctx context.Context, unit string, properties []string, args ...string) *exec.Cmd {
	unit += ".service"
	flags := []string{"--quiet", "--collect", "--wait", "--pipe", "--expand-environment=no", "--unit=" + unit}
	for _, property := range properties {
		flags = append(flags, "--property="+property)
	}
	command := exec.CommandContext(ctx, "systemd-run", append(append(flags, "--"), args...)...)
	command.WaitDelay = 10 * time.Second
	command.Cancel = func() error { // the unit would outlive systemd-run
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), command.WaitDelay)
		defer cancel()
		return exec.CommandContext(ctx, "systemctl", "stop", unit).Run()
	}
	return command
}
