package control

import (
	"fmt"
	"log/slog"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
)

const (
	manyHangs = 2 // within hangTime
	hangTime  = time.Hour
)

// recall takes over when the control planes before this one hung, since the machine started.
func (s *status) recall() error {
	before, err := readStatus(s.root)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = before.Hung
	return err
}

// hang notes that the watchdog is about to end this process.
func (s *status) hang(log *slog.Logger, now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = append(slices.Clone(s.Hung[max(0, len(s.Hung)-manyHangs+1):]), now.UTC())
	s.write(log)
}

// revive notes that it went on after all.
func (s *status) revive(log *slog.Logger) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.Hung = s.Hung[:max(0, len(s.Hung)-1)]
	s.write(log)
}

// hangs returns what is wrong where the control plane hangs again and again.
func (s *status) hangs(host, name string, now time.Time) []api.Condition {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.Hung) < manyHangs || now.Sub(s.Hung[0]).Abs() > hangTime { // the clock may have been set back
		return nil
	}
	return []api.Condition{fault.NewCondition("daemon-stuck", "host/"+host+"/service/"+UnitName,
		map[string]string{"HOST": name},
		fmt.Sprintf("%s: %s hung %d times within an hour, and was restarted", name, UnitName, manyHangs))}
}

// alive is asked by the watchdog. It is not fed any more once a part of the control plane hangs.
func (u *Unit) alive() bool {
	alive := u.watchdog.Alive()
	switch {
	case !alive && !u.hung:
		u.status.hang(u.log, time.Now())
	case alive && u.hung:
		u.status.revive(u.log)
	}
	u.hung = !alive
	return alive
}
