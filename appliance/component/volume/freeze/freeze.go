// Package freeze freezes the file systems of volumes for the daemon, whose sandbox cannot.
//
// A transient unit runs volumed, which holds the freeze. If that process is killed or stopped, systemd has the file
// system thawed; if the daemon fails, the process ends by itself.
//
// The unit's stop has no time limit. While the storage stalls, no signal interrupts the call that freezes, and it
// succeeds when the storage returns. After a limit, systemd would have abandoned the process, and nothing would thaw.
package freeze

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"
	"time"
)

// Limit is the longest time for which a file system is frozen.
const Limit = 9 * time.Second

const program = "/usr/bin/volumed"

var validID = regexp.MustCompile(`^[\w/][\w./-]*$`) // systemd expands other characters

// Freezer freezes the volumes of this host.
type Freezer struct {
	Run func(ctx context.Context, input []byte, name string, args ...string) ([]byte, error)
}

// Freeze freezes the mounted file system of a volume or a loop device. thaw fails if the freeze has ended before.
func (f Freezer) Freeze(ctx context.Context, volume string) (thaw func() error, err error) {
	if !validID.MatchString(volume) {
		return nil, fmt.Errorf("cannot freeze volume %.100q: invalid ID", volume)
	}
	unit := "roost-freeze-" + rand.Text() + ".service"
	systemctl := func(verb string) error {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), Limit)
		defer cancel()
		_, err := f.Run(ctx, nil, "systemctl", verb, unit)
		return err
	}
	_, err = f.Run(ctx, nil, "systemd-run", "--quiet", "--collect", "--unit="+unit, "--service-type=notify",
		"--property=TimeoutStartSec=1min", "--property=TimeoutStopSec=infinity",
		"--property=RuntimeMaxSec="+Limit.String(),
		"--property=ExecStopPost="+program+" thaw -volume="+volume, program, "freeze", "-volume="+volume)
	if err != nil {
		_ = systemctl("stop") // it may never have started
		return nil, fmt.Errorf("cannot freeze volume %s; the journal of %s has the reason: %w", volume, unit, err)
	}
	return func() error {
		if err := systemctl("is-active"); err != nil {
			return err
		}
		return systemctl("stop")
	}, nil
}
