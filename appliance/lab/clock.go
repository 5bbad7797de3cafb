package lab

import (
	"errors"
	"fmt"
	"path/filepath"
)

// slowClock returns the environment in which QEMU applies [Spec.TimeFactor]. All of QEMU's timers follow the clock of
// the C library, and the guest calibrates its TSC against them. QEMU's own -icount also slows the guest's time, but
// runs all virtual CPUs on one thread.
func (m vm) slowClock() ([]string, error) {
	if m.TimeFactor <= 1 || m.lab.accel.name == kvm.name {
		return nil, nil
	}
	found, _ := filepath.Glob("/usr/lib/*/faketime/libfaketime.so.1") // the pattern is well-formed
	if len(found) == 0 {
		return nil, errors.New("cannot slow the clock of a machine: run sudo apt install libfaketime")
	}
	return []string{
		"LD_PRELOAD=" + found[0], fmt.Sprintf("FAKETIME=+0 x%g", 1/float64(m.TimeFactor)), "NO_FAKE_STAT=1",
		"FAKETIME_CACHE_DURATION=100000000", // parsing the factor again is not thread-safe
	}, nil
}
