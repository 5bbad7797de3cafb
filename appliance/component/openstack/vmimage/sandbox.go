package vmimage

import (
	"context"
	"crypto/rand"
	"os/exec"

	"roost/appliance/linux/transient"
)

// sandbox returns a command that runs as a transient unit: as a user of its own, with no network, with limits, and with
// only one file of the host's state, which is read-only.
func (im *Importer) sandbox(ctx context.Context, file string, args ...string) *exec.Cmd {
	if im.Unconfined {
		return exec.CommandContext(ctx, args[0], args[1:]...)
	}
	properties := []string{
		"Description=Conversion of a VM image",
		"DynamicUser=yes", "CapabilityBoundingSet=", "PrivateNetwork=yes", "PrivateDevices=yes", "PrivateIPC=yes",
		"ProtectProc=invisible", "ProtectHome=yes", "RestrictAddressFamilies=AF_UNIX", "RestrictNamespaces=yes",
		"TemporaryFileSystem=/var:ro /run:ro /etc:ro", "BindReadOnlyPaths=" + file,
		"SystemCallFilter=@system-service", "SystemCallErrorNumber=EPERM", "SystemCallArchitectures=native",
		"MemoryMax=1G", "TasksMax=128", "LimitCORE=0", "RuntimeMaxSec=1d", "TimeoutStopSec=5", "Nice=10",
		"OOMScoreAdjust=1000",
	}
	return transient.Command(ctx, "roost-vm-image-"+rand.Text(), properties, args...)
}
