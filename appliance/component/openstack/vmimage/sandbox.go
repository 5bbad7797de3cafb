package vmimage

import (
	"context"
	"crypto/rand"
	"os/exec"
	"time"
)

// sandbox returns a command that runs as a transient unit: as a user of its own, with no network, with limits, and with
// only one file of the host's state, which is read-only.
func (im *Importer) sandbox(ctx context.Context, file string, args ...string) *exec.Cmd {
	if im.Unconfined {
		return exec.CommandContext(ctx, args[0], args[1:]...)
	}
	unit := "roost-vm-image-" + rand.Text() + ".service"
	flags := []string{"--quiet", "--collect", "--wait", "--pipe", "--expand-environment=no", "--unit=" + unit,
		"--description=Conversion of a VM image"}
	for _, property := range []string{
		"DynamicUser=yes", "CapabilityBoundingSet=", "PrivateNetwork=yes", "PrivateDevices=yes", "PrivateIPC=yes",
		"ProtectProc=invisible", "ProtectHome=yes", "RestrictAddressFamilies=AF_UNIX", "RestrictNamespaces=yes",
		"TemporaryFileSystem=/var:ro /run:ro /etc:ro", "BindReadOnlyPaths=" + file,
		"SystemCallFilter=@system-service", "SystemCallErrorNumber=EPERM", "SystemCallArchitectures=native",
		"MemoryMax=1G", "TasksMax=128", "LimitCORE=0", "RuntimeMaxSec=1d", "TimeoutStopSec=5", "Nice=10",
		"OOMScoreAdjust=1000",
	} {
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
