package provision

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"os"
	"strconv"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/command/consoleproxy"
	"roost/appliance/lab"
	"roost/appliance/lab/gateway"
	"roost/appliance/lab/sudo"
	"roost/images"
)

// Request describes a lab. Zero values keep what an existing lab has.
type Request struct {
	Name    string         // name of the lab and of its site
	Recipe  string         // shipped recipe or file; the default is edge
	Version images.Version // version of the release; the default is the newest in the depot
	Depot   string         // depot that has the release, or gets it
	Hosts   int            // least number of hosts; the default is 1
	Port    uint16         // port of the console; the default is a free one
	Force   bool           // skip the check of the free memory

	User     *sudo.User // owner of the site
	Program  string     // path of roost
	Progress io.Writer  // destination of the progress
}

// Site is the result of [Create].
type Site struct {
	Hosts      int    // number of hosts
	Link       string // sign-in link of the console
	Components bool   // the hosts run components, which may still be starting
	VMs        bool   // the site runs VMs

	Failed []string // names of the hosts that have failed
}

// IncompleteError is a failure that has left a lab behind.
type IncompleteError struct{ Err error }

func (e *IncompleteError) Error() string { return e.Err.Error() }
func (e *IncompleteError) Unwrap() error { return e.Err }

// creation is the state of one call of [Create].
type creation struct {
	Request
	began time.Time

	lab      *lab.Lab // nil until the lab exists
	record   *record  // nil until the lab has a site
	plan     plan
	console  consoleproxy.Port // nil if the gateway is running already
	machines []*lab.Machine
	started  map[string]time.Time // time at which this call has powered on an installed machine, by name
	lock     *os.File             // the lab's directory, locked against a concurrent call
}

// Create creates the lab, or completes it. It needs root.
func Create(ctx context.Context, r Request) (*Site, error) {
	c := &creation{Request: r, began: time.Now(), started: map[string]time.Time{}}
	defer c.close()
	if err := c.prepare(ctx); err != nil {
		return nil, err
	}
	site, err := c.install(ctx)
	if err != nil {
		return nil, &IncompleteError{cmp.Or(ctx.Err(), err)}
	}
	return site, nil
}

func (c *creation) close() {
	c.console.Close()
	if c.lock != nil {
		c.lock.Close()
	}
}

// step reports what happens next.
func (c *creation) step(format string, args ...any) {
	seconds := int(time.Since(c.began).Seconds())
	fmt.Fprintf(c.Progress, "%4d:%02d  %s\n", seconds/60, seconds%60, fmt.Sprintf(format, args...))
}

// prepare brings the lab up, with its record. Everything that can refuse the request comes before the build.
func (c *creation) prepare(ctx context.Context) error {
	own, err := filesOf(c.User, c.Name)
	if err != nil {
		return err
	}
	if err := c.open(); err != nil {
		return err
	}
	if err := c.checkExisting(own); err != nil {
		return err
	}
	if c.record == nil {
		return c.prepareNew(ctx, own)
	}
	c.record.files = own
	c.plan = newPlan(max(c.Hosts, c.record.Hosts), c.record.Gates)
	if err := cmp.Or(c.checkRelease(), c.checkMemory()); err != nil {
		return err
	}
	if err := c.listen(own); err != nil {
		return err
	}
	if err := c.up(ctx); err != nil {
		return err
	}
	c.record.Hosts = c.plan.hosts
	return c.record.save(c.lab)
}

// open reads the lab and its record, if they exist.
func (c *creation) open() (err error) {
	c.lab, err = lab.Open(lab.Config{Name: c.Name})
	if errors.Is(err, lab.ErrNotFound) {
		return nil
	}
	if err == nil {
		c.record, err = readRecord(c.lab)
	}
	return err
}

// checkExisting refuses a name that another site, lab or user has.
func (c *creation) checkExisting(own files) error {
	if _, foreign := own.context(); foreign {
		return fmt.Errorf("cannot create lab %s: %s is the context of another site; choose another name with --name, "+
			"or run roost site forget %[1]s", c.Name, own.Context)
	}
	const remedy = "choose another name with --name, or remove it with roost lab down --name %[1]s"
	if c.record != nil && (c.record.Owner.UID != c.User.UID || c.record.Context != own.Context) {
		return fmt.Errorf("cannot create lab %s: it exists, and its site belongs to %s; "+remedy, c.Name,
			c.record.Context)
	}
	if c.lab == nil || c.record != nil {
		return nil
	}
	machines, err := c.lab.Machines()
	if len(machines) > 0 || c.lab.HasConfig() {
		return fmt.Errorf("cannot create lab %s: another verb has created it; "+remedy, c.Name)
	}
	return err
}

// listen opens the port of the console, unless the gateway already serves the wanted one. A lab that starts again
// keeps its port if that is free, so that the browser's bookmarks and its session stay valid.
func (c *creation) listen(own files) (err error) {
	var former uint64
	if site, _ := own.context(); site != nil && site.Lab != nil && c.record != nil {
		former, _ = strconv.ParseUint((&url.URL{Host: site.Lab.Console}).Port(), 10, 16) // otherwise any port
	}
	if former != 0 && (c.Port == 0 || c.Port == uint16(former)) && c.lab.DaemonRuns(gateway.Daemon) {
		return nil
	}
	c.console, err = consoleproxy.Listen(cmp.Or(c.Port, uint16(former)))
	if err != nil && c.Port == 0 {
		c.console, err = consoleproxy.Listen(0)
	}
	if err != nil {
		return fmt.Errorf("cannot serve the console: %w; choose another port with --port", err)
	}
	return nil
}

// up creates the lab's directory and network where they are missing, and locks the directory.
func (c *creation) up(ctx context.Context) (err error) {
	c.lab, err = lab.Up(ctx, lab.Config{Name: c.Name})
	if err != nil {
		return err
	}
	c.lock, err = os.Open(c.lab.Path())
	if err != nil {
		return err
	}
	err = unix.Flock(int(c.lock.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	if errors.Is(err, unix.EWOULDBLOCK) {
		return fmt.Errorf("cannot create lab %s: another roost lab create is working on it; wait for that", c.Name)
	}
	return err
}
