package daemon

import (
	"context"
	"sync"

	"roost/appliance/api"
	"roost/appliance/control"
	"roost/appliance/linux"
)

// vitals measures the memory use and the duration of this boot.
type vitals struct {
	machine linux.Machine
	boot    *linux.Boot

	mu    sync.Mutex // guards the fields below
	peak  int64
	times linux.BootTimes // cached once the boot has finished
}

// read returns the current values. It omits those that are unavailable, because nothing depends on them.
func (v *vitals) read(ctx context.Context) *api.Vitals {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := &api.Vitals{}
	out.Daemon, _ = v.machine.Resident()
	out.Daemon += control.Memory(v.machine)
	out.Used, _ = v.machine.MemoryUsed()
	v.peak = max(v.peak, out.Used)
	out.Peak = v.peak
	if v.times.Finish == 0 {
		if times, err := v.machine.BootTimes(ctx); err == nil {
			v.times = times
		}
	}
	phases(out, v.boot, v.times)
	return out
}

// phases fills in how long each phase of the boot took.
func phases(out *api.Vitals, boot *linux.Boot, t linux.BootTimes) {
	out.Firmware = max(t.Firmware-t.Loader, 0)
	out.Loader = t.Loader
	out.Kernel = boot.Began
	out.Initrd = max(boot.Ended-boot.Began, 0)
	if t.Finish > 0 {
		out.Userspace = max(t.Finish-t.Userspace, 0)
	}
}
