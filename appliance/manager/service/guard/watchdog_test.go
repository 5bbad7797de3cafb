package guard

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

// chip models a watchdog with its driver in Linux 6.12.
type chip struct {
	driver              string
	timeout, pretimeout int
	fixed               uint // a request that it refuses
	twice, dead, alarm  bool // it resets at the second expiry; does not count; has no magic close
	busy                chan struct{}

	fed  time.Time
	last byte
}

func (c *chip) Write(b []byte) (int, error) {
	if c.busy != nil {
		<-c.busy
	}
	c.fed = time.Now()
	c.last = b[0]
	return 1, nil
}

func (c *chip) Close() error { return nil }

func (c *chip) info() (string, uint32) {
	if c.driver == "IPMI" || c.alarm {
		return c.driver, 0
	}
	return c.driver, unix.WDIOF_MAGICCLOSE
}

func (c *chip) set(request uint, value int) error {
	switch request {
	case c.fixed:
		return unix.EINVAL
	case unix.WDIOC_SETTIMEOUT:
		c.timeout = value
	case unix.WDIOC_SETPRETIMEOUT:
		c.pretimeout = value
	}
	return nil
}

func (c *chip) get(request uint) (int, error) {
	switch {
	case request == unix.WDIOC_GETPRETIMEOUT:
		return c.pretimeout, nil
	case request == unix.WDIOC_GETTIMEOUT || c.dead:
		return c.timeout, nil
	case c.driver == "IPMI":
		return 0, unix.ENOTTY
	}
	return (c.timeout*10/6 - int(time.Since(c.fed)/(600*time.Millisecond))) * 6 / 10, nil
}

func (c *chip) device() *device {
	start := time.Now()
	return &device{open: func() (timer, error) { return c, nil },
		now: func() time.Duration { return time.Since(start) }}
}

// feedFor feeds as the guard does, and returns the longest limit and the last error.
func feedFor(d *device, period time.Duration) (longest time.Duration, err error) {
	for range period / (2 * tick) {
		var limit time.Duration
		limit, err = d.Feed()
		longest = max(longest, limit)
		time.Sleep(2 * tick)
		synctest.Wait()
	}
	return longest, err
}

func TestUsableWatchdogs(t *testing.T) {
	for name, c := range map[string]*chip{
		"HPE":              {timeout: 60, pretimeout: 9},
		"fixed pretimeout": {timeout: 60, pretimeout: 9, fixed: unix.WDIOC_SETPRETIMEOUT},
		"fixed timeout":    {timeout: 30, fixed: unix.WDIOC_SETTIMEOUT},
		"q35":              {driver: "iTCO_wdt", twice: true},
		"BMC":              {driver: "IPMI"},
	} {
		synctest.Test(t, func(t *testing.T) {
			d := c.device()
			limit, err := feedFor(d, 5*time.Second)
			reset := time.Duration(c.timeout) * time.Second
			if c.twice {
				reset *= 2
			}
			if err != nil || limit < reset || c.timeout-c.pretimeout < 10 || time.Since(c.fed) > time.Second {
				t.Errorf("%s: the limit is %v for %+v: %v", name, limit, c, err)
			}
			if err := d.Stop(); err != nil || c.last != 'V' {
				t.Errorf("%s: it was not stopped: %v", name, err)
			}
			if again, err := d.Feed(); again != limit {
				t.Errorf("%s: the next lease has the limit %v: %v", name, again, err)
			}
		})
	}
}

func TestUnusableWatchdogs(t *testing.T) {
	for want, c := range map[string]*chip{
		"does not count down": {driver: "iTCO_wdt", dead: true},
		"below 5 seconds":     {timeout: 2, fixed: unix.WDIOC_SETTIMEOUT},
		"would stop":          {alarm: true},
		"invalid argument":    {driver: "IPMI", timeout: 10, fixed: unix.WDIOC_SETTIMEOUT},
	} {
		synctest.Test(t, func(t *testing.T) {
			limit, err := feedFor(c.device(), 5*time.Second)
			if limit != 0 || err == nil || !strings.Contains(err.Error(), want) || time.Since(c.fed) > time.Second {
				t.Errorf("%s: the limit is %v, and the last feed %v ago: %v", want, limit, time.Since(c.fed), err)
			}
		})
	}
}

func TestHungBMCDoesNotBlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &chip{driver: "IPMI"}
		d := c.device()
		_, before := d.Feed()
		c.busy = make(chan struct{})
		_, during := feedFor(d, 15*time.Second)
		close(c.busy)
		if _, after := feedFor(d, time.Second); before != nil || during == nil || after != nil {
			t.Errorf("got %v, then %v, then %v", before, during, after)
		}
	})
}

func TestFindTimer(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct{ add, want string }{
		{"/dev/null", ""}, {"/dev/watchdog", "/dev/watchdog"}, {"/dev/watchdog0", "/dev/watchdog0"},
		{"/sys/class/watchdog/watchdog0/identity", ""}, {labWatchdog, labWatchdog},
	} {
		path := filepath.Join(root, step.add)
		err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700),
			os.WriteFile(path, []byte("Software Watchdog"), 0o600))
		if got, _ := findTimer(root); err != nil || got != step.want {
			t.Errorf("with %s: got %q: %v", step.add, got, err)
		}
	}
}
