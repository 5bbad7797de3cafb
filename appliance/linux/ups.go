package linux

import (
	"fmt"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"
)

// NUTDir has the drivers and the server of Network UPS Tools, relative to the root.
const NUTDir = "usr/lib/nut"

// UPSDrivers returns the names of the release's NUT drivers.
func UPSDrivers(root string) (names []string) {
	entries, _ := os.ReadDir(filepath.Join(root, NUTDir)) // a release may have no NUT
	for _, e := range entries {
		if name := e.Name(); name != "upsd" && name != "upsmon" {
			names = append(names, name)
		}
	}
	return names
}

// WakeAfter sets the alarm of the hardware clock, with which most firmware powers the machine on.
func (m Machine) WakeAfter(delay time.Duration) error {
	clock, err := os.Open(m.path("dev/rtc0"))
	if err != nil {
		return fmt.Errorf("cannot set the wake alarm: %w", err)
	}
	defer clock.Close()
	now, err := unix.IoctlGetRTCTime(int(clock.Fd())) // it may differ from the system's time
	if err == nil {
		err = unix.IoctlSetRTCWkAlrm(int(clock.Fd()), &unix.RTCWkAlrm{Enabled: 1, Time: addToRTC(now, delay)})
	}
	if err != nil {
		return fmt.Errorf("cannot set the wake alarm: %w", err)
	}
	return nil
}

// addToRTC adds to a struct rtc_time, which counts years from 1900 and months from 0; see rtc(4).
func addToRTC(t *unix.RTCTime, d time.Duration) unix.RTCTime {
	at := time.Date(int(t.Year)+1900, time.Month(t.Mon+1), int(t.Mday), int(t.Hour), int(t.Min), int(t.Sec), 0,
		time.UTC).Add(d)
	return unix.RTCTime{
		Year: int32(at.Year() - 1900), Mon: int32(at.Month() - 1), Mday: int32(at.Day()),
		Hour: int32(at.Hour()), Min: int32(at.Minute()), Sec: int32(at.Second()),
	}
}
