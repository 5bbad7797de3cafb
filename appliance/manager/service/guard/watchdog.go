package guard

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

const (
	watchdogSeconds = 10
	// minSeconds is the shortest usable time from a feed to the reset or the pretimeout.
	minSeconds = 5
	// countdownTime is how long the remaining time may stay the same. iTCO reports ticks of 0.6 s in whole seconds.
	countdownTime = 3 * time.Second
	// bmcInterval limits the feeds of a BMC, whose interface the kernel polls.
	bmcInterval = time.Second
)

// Identities of drivers.
const (
	driverTCO  = "iTCO_wdt"
	driverWDAT = "wdat_wdt" // on Intel's chipsets, ACPI's description of the TCO timer
	driverIPMI = "IPMI"
)

// device is the host's watchdog. It keeps running if the guard crashes.
type device struct {
	open     func() (timer, error)
	now      func() time.Duration
	running  bool // this guard or a predecessor has started it
	verified bool // the device counts down, or cannot report that

	timer   timer
	driver  string
	limit   time.Duration // longest time from a feed to the reset
	defect  error         // why it is no proof
	fed     time.Duration // time of the last feed
	left    int           // seconds that remained after the first feed
	pending chan error    // result of the last feed of a BMC
}

// Feed returns 0 until it has seen the timer count down.
func (d *device) Feed() (time.Duration, error) {
	var err error
	switch {
	case d.timer == nil:
		err = d.start()
	case !d.verified && d.defect == nil:
		d.verify()
	case d.driver == driverIPMI:
		err = d.feedBMC()
	default:
		err = feed(d.timer)
	}
	if err = cmp.Or(d.defect, err); err != nil {
		return 0, fmt.Errorf("cannot use the watchdog: %w", err) // frozen: release 0.4 matches the prefix
	}
	if !d.verified {
		return 0, nil
	}
	return d.limit, nil
}

func feed(t timer) error {
	_, err := t.Write([]byte{0})
	return err
}

func (d *device) start() (err error) {
	d.timer, err = d.open()
	if err != nil {
		return err
	}
	d.defect = cmp.Or(d.configure(), feed(d.timer))
	d.running = true
	d.fed = d.now()
	d.left, err = d.timer.get(unix.WDIOC_GETTIMELEFT)
	if err != nil {
		d.verified = true
	}
	return nil
}

// configure sets the timeout. Some devices have fixed or minimum values, so only those that are read back count.
func (d *device) configure() error {
	// hpwdt panics at its pretimeout, by default 9 s before the timeout.
	_ = d.timer.set(unix.WDIOC_SETPRETIMEOUT, 0)
	early, _ := d.timer.get(unix.WDIOC_GETPRETIMEOUT)
	refused := d.timer.set(unix.WDIOC_SETTIMEOUT, watchdogSeconds+early)
	seconds, _ := d.timer.get(unix.WDIOC_GETTIMEOUT)
	driver, options := d.timer.info()
	d.driver = driver
	d.limit = time.Duration(seconds) * time.Second
	// The TCO timer resets at its second expiry. A feed can reach a BMC just before the previous one expires.
	if driver == driverTCO || driver == driverWDAT || driver == driverIPMI {
		d.limit *= 2
	}
	switch {
	case seconds-early < minSeconds:
		return fmt.Errorf("its timeout is unknown, or below %d seconds", minSeconds)
	case driver == driverIPMI: // it has the magic close without declaring it, and reads back even a refused timeout
		return refused
	case options&unix.WDIOF_MAGICCLOSE == 0:
		return errors.New("it would stop when the guard crashes")
	}
	return nil
}

// verify watches the timer instead of feeding it. On some boards the driver loads, but the timer has no clock.
func (d *device) verify() {
	late := d.now()-d.fed > countdownTime
	if left, err := d.timer.get(unix.WDIOC_GETTIMELEFT); err == nil && left != d.left {
		d.verified = true
	} else if late {
		d.defect = fmt.Errorf("%s does not count down; enable the timer in the host's firmware", d.driver)
	}
}

// feedBMC feeds in the background, because a BMC that is busy or restarting must not delay heartbeats or a freeze.
func (d *device) feedBMC() (err error) {
	since := d.now() - d.fed
	if since < bmcInterval {
		return nil
	}
	if d.pending != nil {
		select {
		case err = <-d.pending:
		default:
			if since > watchdogSeconds*time.Second {
				return errors.New("the BMC does not respond")
			}
			return nil
		}
	}
	d.fed = d.now()
	d.pending = make(chan error, 1)
	go func(t timer, result chan<- error) { result <- feed(t) }(d.timer, d.pending)
	return err
}

func (d *device) Stop() (err error) {
	if !d.running {
		return nil
	}
	if d.pending != nil {
		<-d.pending // a later feed would cancel the magic close
	}
	if d.timer == nil {
		d.timer, err = d.open()
	}
	if err == nil {
		_, err = d.timer.Write([]byte("V")) // the magic close of Linux's watchdog API
		err = errors.Join(err, d.timer.Close())
	}
	*d = (device{open: d.open, now: d.now, verified: d.verified})
	if err != nil {
		return fmt.Errorf("cannot stop the watchdog: %w", err)
	}
	return nil
}

// NewWatchdog returns the watchdog of the host with the given root directory, for a drill while the guard is disarmed.
func NewWatchdog(root string) Watchdog {
	return &device{open: func() (timer, error) { return openTimer(root) }, now: uptime}
}

// IsDisarmed reports whether the guard of that host has no lease, and has closed the watchdog.
func IsDisarmed(root string) bool {
	var config Config
	var status api.GuardStatus
	files := Files{root}
	return files.Read(ConfigFile, &config) == nil && files.Read(StatusFile, &status) == nil &&
		config.Orders.Lease == nil && status.Lease == nil
}
