package hypervisor

import (
	"context"
	"fmt"
	"slices"
	"strconv"
)

// After Ceph has started empty, nova's records name disks that do not exist until their backups are restored. Nova
// would fail their VMs, and recreate some disks from images. Each hypervisor therefore treats this like a restore of
// the databases (restored.go): nova-compute stays stopped until the site grants a claim again, and then resumes VMs.

// recoveredFile has the last value of [api.Placement.Emptied] after which the site has stopped waiting for its data.
const recoveredFile = "recovered"

// awaitsData reports whether Ceph has started empty, and this host has yet to follow that.
func (a *Agent) awaitsData() bool {
	emptied := a.CurrentPlacement().Emptied
	if emptied == 0 {
		return false
	}
	text, _ := a.Keys.Read(recoveredFile) // it is missing until the first time
	recovered, _ := strconv.ParseInt(string(text), 10, 64)
	return emptied > recovered
}

// checkData returns an error while the site waits for its data. It powers off the VMs that have lost their disks.
func (a *Agent) checkData(ctx context.Context) error {
	if !a.awaitsData() {
		return nil
	}
	running, err := a.guests()
	if err != nil {
		return err
	}
	inCeph := func(d disk) bool { return d.Source.Protocol == "rbd" }
	running = slices.DeleteFunc(running, func(g guest) bool { return !slices.ContainsFunc(g.disks, inCeph) })
	if err := a.powerOff(ctx, running); err != nil {
		return fmt.Errorf("cannot power off the VMs that have lost their disks: %w", err)
	}
	_, err = a.reportVMs(ctx)
	return err
}
