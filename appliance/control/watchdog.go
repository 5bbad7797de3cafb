package control

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
)

const (
	hangThreshold = 2 // hangs within hangWindow that raise an alarm
	hangWindow    = time.Hour
)

// loadHangs loads the hangs that earlier processes recorded since boot.
func (s *status) loadHangs() error {
	before, err := readStatus(s.root)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = before.Hung
	return err
}

// recordHang records that the watchdog is about to kill this process.
func (s *status) recordHang(log *slog.Logger, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = append(slices.Clone(s.Hung[max(0, len(s.Hung)-hangThreshold+1):]), now.UTC())
	s.write(log)
}

// cancelHang removes the last recorded hang, because the process recovered in time.
func (s *status) cancelHang(log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = s.Hung[:max(0, len(s.Hung)-1)]
	s.write(log)
}

// hangConditions returns a condition if the control plane hangs repeatedly.
func (s *status) hangConditions(host, name string, now time.Time) []api.Condition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.Hung) < hangThreshold || now.Sub(s.Hung[0]).Abs() > hangWindow { // the clock may have been set back
		return nil
	}
	return []api.Condition{fault.NewCondition("daemon-stuck", "host/"+host+"/service/"+UnitName,
		map[string]string{"HOST": name},
		fmt.Sprintf("%s: %s hung %d times within an hour, and was restarted", name, UnitName, hangThreshold))}
}

// alive reports whether the systemd watchdog should be fed. It returns false while a part of the control plane hangs.
func (u *Unit) alive() bool {
	alive := u.watchdog.Alive()
	switch {
	case !alive && !u.hung:
		u.status.recordHang(u.log, time.Now())
	case alive && u.hung:
		u.status.cancelHang(u.log)
	}
	u.hung = !alive
	return alive
}
