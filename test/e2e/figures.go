package e2e

import (
	"context"
	"fmt"
	"strconv"

	"roost/appliance/api"
	"roost/appliance/lab"
)

// ReportVitals adds what a host says of its memory and its boot to the summary.
func (s *Site) ReportVitals(h *api.Host, limit int) {
	v := h.Vitals
	if v == nil {
		return
	}
	if h.Phase == api.Discovered {
		s.Figure("memory in use in discovery, root image and all (target 2048 MB)", Megabytes(v.Peak))
	} else {
		s.Figure(fmt.Sprintf("memory of roostd on %s, resident (target %d MB)", h.Name, limit), Megabytes(v.Daemon))
	}
	s.Figure("boot of "+h.Name+": firmware, loader, kernel, initrd, userspace",
		fmt.Sprintf("%.1f, %.1f, %.1f, %.1f, %.1f s", seconds(v.Firmware), seconds(v.Loader), seconds(v.Kernel),
			seconds(v.Initrd), seconds(v.Userspace)))
}

// ReportMemory asks the first controller, and the worker if it runs, when all is done.
func (s *Site) ReportMemory(ctx context.Context) error {
	limits := map[string]int{"worker-0": 60, "controller-0": 150}
	if s.Worker == nil || !s.Worker.Running() {
		delete(limits, "worker-0")
	}
	for name, limit := range limits {
		h, err := s.AwaitHost(ctx, name, Serving)
		if err != nil {
			return err
		}
		s.ReportVitals(h, limit)
	}
	return nil
}

// Megabytes formats a number of bytes.
func Megabytes(n int64) string { return fmt.Sprintf("%.1f MB", float64(n)/1e6) }

func seconds(ms int64) float64 { return float64(ms) / 1000 }

// DaemonMemory is the limit of roostd's resident memory, in MB. About 45 MB of that are clean pages of the program,
// which a host's other units share, and which grow with its code.
const DaemonMemory = 64

// CheckMemory demands that a unit's first process takes no more than a limit in MB; 0 demands that there is none.
func (s *Site) CheckMemory(ctx context.Context, m *lab.Machine, unit string, limit int) error {
	const resident = `p=$(systemctl show --value -p MainPID %s); [ "$p" = 0 ] && echo 0 || sed -n 's/^VmRSS:[^0-9]*\([0-9]*\) kB/\1/p' /proc/$p/status`
	memory, err := s.Exec(ctx, m, fmt.Sprintf(resident, unit))
	if err != nil {
		return err
	}
	kilobytes, err := strconv.Atoi(memory)
	if err != nil {
		return err
	}
	s.Figure("memory of "+unit+" on "+m.Name, fmt.Sprintf("%d MB", kilobytes/1000))
	if kilobytes > limit*1000 || limit > 0 && kilobytes == 0 {
		return fmt.Errorf("%s uses %d kB on %s, wanted up to %d MB", unit, kilobytes, m.Name, limit)
	}
	return nil
}
