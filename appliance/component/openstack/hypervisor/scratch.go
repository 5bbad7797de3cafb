package hypervisor

import (
	"context"
	_ "embed"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"roost/appliance/component/openstack/nova"
)

//go:embed scratch.sh
var scratchScript string

// replaceScratchDisks creates the missing local swap and ephemeral disks of a VM that boots from a volume. No backup
// has them, and nova creates them only with the VM, which could not start on a new host.
func (a *Agent) replaceScratchDisks(ctx context.Context, s nova.Server) error {
	if s.Image != "" { // its backup has all its local disks
		return nil
	}
	for name, size := range map[string]int{"disk.swap": s.Flavor.Swap, "disk.eph0": s.Flavor.Ephemeral << 10} {
		file := filepath.Join("/", a.Root, instancesDir, s.ID, name)
		if _, err := os.Stat(file); size == 0 || !os.IsNotExist(err) {
			continue
		}
		if err := a.RunOutside(ctx, scratchScript, "nova", file, strconv.Itoa(size)); err != nil {
			return fmt.Errorf("cannot create %s of VM %s: %w", name, s.Name, err)
		}
	}
	return nil
}
