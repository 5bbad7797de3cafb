package fence

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/manager/service/guard"
	"roost/images/durable"
)

// Machine is the host of an agent; linux.Machine implements it.
type Machine interface {
	LendWatchdog(ctx context.Context, lend bool) error
	Reboot(ctx context.Context) error
	Console(line string)
}

// AgentConfig configures an [Agent]. All fields are required.
type AgentConfig struct {
	Root         string
	Host, BootID string
	Secret       []byte // the same in each boot
	Site         poll.Site
	State        *durable.Dir
	ProbeFile    string // file on the system disk
	Machine      Machine
	VoterLost    func() // called when a voter, which may be the active controller, stops answering
	Log          *slog.Logger
}

// Agent passes the site's orders to this host's guard, and the guard's status to the site.
type Agent struct {
	config AgentConfig
	files  guard.Files
	loop   poll.Loop[api.GuardStatus, api.GuardOrders]
	wake   chan struct{}

	applied    api.GuardOrders // orders as the guard has them
	lent       bool            // systemd has closed the watchdog
	failure    string          // the last one of the watchdog
	retryAfter time.Time       // earliest time to retry the watchdog

	mu     sync.Mutex // guards the fields below
	orders api.GuardOrders
	status api.GuardStatus
	trial  trial
	probes probes
}

// voterFile stores a voter's orders, so that it answers heartbeats and enforces revocations after a restart.
const voterFile = "voter.json"

// NewAgent returns an agent.
func NewAgent(config AgentConfig) *Agent {
	a := &Agent{config: config, files: guard.Files{Root: config.Root}, wake: make(chan struct{}, 1)}
	a.loop.Site = config.Site
	a.loop.Topic = api.GuardTopic
	a.loop.BootID = config.BootID
	a.loop.Status = a.current
	a.loop.Apply = a.receive
	return a
}

func (a *Agent) current() api.GuardStatus {
	a.mu.Lock()
	defer a.mu.Unlock()
	status := a.status
	status.DiskFailed = a.probes.hasDiskFailed()
	status.Monitors = a.probes.monitors
	status.Trial = a.trial.isActive()
	if a.orders.Voter != nil {
		status.Secret = a.config.Secret
	}
	return status
}

func (a *Agent) receive(orders api.GuardOrders) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.orders = merge(a.orders, orders, a.config.BootID)
	a.signal()
}

// merge returns the orders that a boot follows after it has received next.
func merge(have, next api.GuardOrders, bootID string) api.GuardOrders {
	if next.BootID != bootID {
		have.Voter = next.Voter
		return have
	}
	next.Fenced = next.Fenced || have.Fenced
	next.Peers = slices.Clone(next.Peers)
	for i, p := range next.Peers {
		known := slices.IndexFunc(have.Peers, func(k api.GuardPeer) bool { return k.Host == p.Host })
		if p.Key == nil && known >= 0 {
			next.Peers[i].Key = have.Peers[known].Key
		}
	}
	return next
}

func (a *Agent) signal() {
	select {
	case a.wake <- struct{}{}:
	default:
	}
}

// Run works until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	events, err := a.open()
	if err != nil {
		return fmt.Errorf("cannot open the guard's files: %w", err)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	defer events.Close()
	tasks.Go(func() {
		for b := make([]byte, 4096); ; a.signal() {
			if _, err := events.Read(b); err != nil {
				return
			}
		}
	})
	tasks.Go(func() { a.probeDisk(ctx, writeBlock) })
	tasks.Go(func() { a.probeMonitors(ctx) })
	startPolling := sync.OnceFunc(func() { tasks.Go(func() { a.loop.Run(ctx) }) })
	restart := sync.OnceFunc(func() { tasks.Go(func() { a.restart(ctx) }) })
	for ctx.Err() == nil {
		retry := time.Minute
		if err := errors.Join(a.applyOrders(ctx), a.readStatus(ctx)); err != nil && ctx.Err() == nil {
			a.config.Log.Warn("cannot direct the guard; retrying", "error", err)
			retry = 2 * time.Second
		}
		startPolling()
		if a.applied.Fenced {
			restart()
		}
		select {
		case <-a.wake:
		case <-time.After(retry):
		case <-ctx.Done():
		}
	}
	return nil
}

// open loads the orders of this boot, or else those of a voter, and returns the events of the guard's directory.
func (a *Agent) open() (*os.File, error) {
	var c guard.Config
	if err := errors.Join(os.MkdirAll(a.files.Path(""), 0o700), a.files.Read(guard.ConfigFile, &c)); err != nil {
		return nil, err
	}
	a.applied = c.Orders
	a.lent = c.Host != ""
	if c.Host == "" {
		if _, err := durable.ReadJSON(a.config.State.Read, voterFile, &c.Orders.Voter); err != nil {
			c.Orders.Voter = nil // it answers no heartbeat until the site sends them again
		}
	}
	a.receive(c.Orders)
	fd, err := unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC)
	if err != nil {
		return nil, err
	}
	events := os.NewFile(uintptr(fd), "inotify")
	if _, err := unix.InotifyAddWatch(fd, a.files.Path(""), unix.IN_MOVED_TO); err != nil {
		return nil, errors.Join(err, events.Close())
	}
	return events, nil
}

// applyOrders writes the guard's configuration. The first one starts the guard.
func (a *Agent) applyOrders(ctx context.Context) (err error) {
	a.mu.Lock()
	orders := a.orders
	a.mu.Unlock()
	if !reflect.DeepEqual(orders.Voter, a.applied.Voter) {
		b, _ := json.Marshal(orders.Voter) // a plain struct
		if err = a.config.State.Write(voterFile, b); err != nil {
			orders.Voter = a.applied.Voter
		}
	}
	if orders.Lease != nil && a.applied.Lease == nil {
		a.lent = true
		if failed := a.lend(ctx, true); failed != nil {
			orders.Lease = nil
			err = errors.Join(err, failed)
		}
	}
	if reflect.DeepEqual(orders, a.applied) {
		return err
	}
	c := guard.Config{Host: a.config.Host, Secret: a.config.Secret, Orders: orders}
	if failed := a.files.Write(guard.ConfigFile, c); failed != nil {
		return errors.Join(err, failed)
	}
	a.applied = orders
	return err
}

func (a *Agent) lend(ctx context.Context, lend bool) error {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return a.config.Machine.LendWatchdog(ctx, lend)
}

// readStatus sends a changed status to the site, and returns the watchdog to systemd once the guard has closed it.
func (a *Agent) readStatus(ctx context.Context) (err error) {
	var status api.GuardStatus
	if err := a.files.Read(guard.StatusFile, &status); err != nil {
		return err
	}
	if status.Watchdog != "" { // the site disarms the host, which clears the error
		a.failure = status.Watchdog
		a.retryAfter = time.Now().Add(10 * time.Minute)
	}
	if missing := guard.CheckWatchdog(a.config.Root); missing != nil {
		status.Watchdog = missing.Error()
	} else if time.Now().Before(a.retryAfter) {
		status.Watchdog = a.failure
	}
	a.mu.Lock()
	before := a.status
	a.status = status
	a.mu.Unlock()
	if !reflect.DeepEqual(before, status) {
		a.loop.Wake()
	}
	if len(status.Answering) < len(before.Answering) {
		a.config.VoterLost()
	}
	if status.Frozen && !before.Frozen {
		a.announce("this host has no lease from the site; its guarded workloads are frozen")
	} else if before.Frozen && !status.Frozen {
		a.announce("the guarded workloads run again")
	}
	if a.lent && a.applied.Lease == nil && status.Lease == nil {
		err = a.lend(ctx, false)
		a.lent = err != nil
	}
	return err
}

func (a *Agent) announce(text string) {
	a.config.Log.Warn(text)
	a.config.Machine.Console("roost: " + text)
}

func (a *Agent) restart(ctx context.Context) {
	a.announce("the site has fenced this host; it restarts")
	if err := a.config.Machine.Reboot(ctx); err != nil && ctx.Err() == nil {
		a.config.Log.Error("cannot restart", "error", err)
	}
}
