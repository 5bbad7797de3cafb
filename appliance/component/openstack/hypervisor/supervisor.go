package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/openstack/nova"
	"roost/appliance/spec"
	"roost/images/sleep"
)

const guestPoll = 2 * time.Second // pause between two listings of the running VMs

// supervisor is the state with which a hypervisor keeps its VMs running, each on one host.
type supervisor struct {
	editing  sync.Mutex // serializes changes of the roster
	claiming sync.Mutex // serializes claims, and guards serial
	serial   int64

	copying sync.Mutex           // serializes the copies of nvram.go, and guards the fields below
	copied  map[string]time.Time // modification time of a running VM's file at its last copy, by image
	// Whether the disks were in Ceph when the files of stopped VMs were copied; nil before that.
	copiedStopped *bool

	current sync.Map // IDs of the VMs whose root disks have no restored UEFI variables or TPM state

	restarts   map[string][]time.Time // recent ones, by VM ID; only restartCrashed uses it
	rolledBack []string               // IDs of migrations; only rollBackMigrations uses it

	// The agent's mutex guards these.
	config    *spec.Config           // nil unless this host runs VMs
	arriving  map[string]time.Time   // see noteArrival
	misplaced map[string]nova.Server // running VMs that nova has on another host, by ID
	resumed   time.Time              // start of unitGuests after which the VMs have been resumed
}

// errUnsettled is the result of a round that must be repeated soon, although nothing has failed.
var errUnsettled = errors.New("a VM is changing")

// Run serves libvirt's hook and supervises the VMs of this host until ctx ends.
func (a *Agent) Run(ctx context.Context, log *slog.Logger) error {
	listener, err := a.listenForHook()
	if err != nil {
		return err
	}
	var loops sync.WaitGroup
	for _, w := range []watcher{
		{"claim VMs", guestPoll, time.Minute, a.syncClaim},
		{"restart VMs", guestPoll, time.Minute, a.restartCrashed},
		{"compare VMs with nova", 10 * time.Second, 2 * time.Minute, a.compareWithNova},
		{"roll back migrations", 10 * time.Second, 2 * time.Minute, a.rollBackMigrations},
		{"copy UEFI variables and TPM state", guestPoll, 10 * time.Second, a.copyNVRAM},
		{"log VMs that were powered off", guestPoll, time.Minute, a.logPowerOffs},
	} {
		loops.Go(func() { a.watch(ctx, log, w) })
	}
	a.serveHook(ctx, listener)
	loops.Wait()
	return nil
}

// watcher is a task that runs after a VM has changed, after its own failure, and otherwise once in a while.
type watcher struct {
	task         string
	poll, resync time.Duration
	round        func(context.Context, *spec.Config) error
}

func (a *Agent) watch(ctx context.Context, log *slog.Logger, w watcher) {
	var last time.Time
	var err error
	for seen, logged := "", ""; sleep.Aligned(ctx, w.poll); {
		a.mu.Lock()
		config := a.vms.config
		a.mu.Unlock()
		if config == nil {
			continue
		}
		now := a.guestFiles()
		if now == seen && err == nil && time.Since(last) < w.resync {
			continue
		}
		within, cancel := context.WithTimeout(ctx, 5*time.Minute)
		seen = now
		last = time.Now()
		err = w.round(within, config)
		cancel()
		if text := fmt.Sprint(err); text != logged && ctx.Err() == nil {
			logged = text
			if err != nil && err != errUnsettled {
				log.Warn("cannot supervise VMs; retrying", "task", w.task, "error", err)
			}
		}
	}
}

// guestFiles returns a text that changes with the state of any VM, without reading that.
func (a *Agent) guestFiles() (text string) {
	for _, pattern := range []string{startingDir + "/*", guestsDir + "/*.xml"} {
		files, _ := filepath.Glob(filepath.Join("/", a.Root, pattern)) // the pattern is well-formed
		for _, file := range files {
			if info, err := os.Stat(file); err == nil {
				text += fmt.Sprintln(info.Name(), info.ModTime().UnixNano())
			}
		}
	}
	return text
}

// supervise sets the configuration of the watchers.
func (a *Agent) supervise(c *spec.Config) {
	if !a.Wanted(c) {
		c = nil
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.vms.config = c
}

func (a *Agent) syncClaim(ctx context.Context, _ *spec.Config) (err error) {
	if a.CurrentPlacement().Cloud != nil {
		_, err = a.reportVMs(ctx)
	}
	return err
}

// event writes to the site's event log. A failure must not keep a VM from starting, so most callers ignore it.
func (a *Agent) event(ctx context.Context, severity api.Severity, title, text string) error {
	return a.Notify(ctx, api.Notice{
		Verb: api.Log, Program: a.Name(), Severity: severity, Title: title, Text: api.Sanitize(text, 450),
	})
}

// findGuests detects the VMs of this host that have crashed, are paused, or belong elsewhere.
func (a *Agent) findGuests(_ context.Context, _ *spec.Config, f *component.Faults) error {
	running, err := a.guests()
	if err != nil {
		return err
	}
	vms := a.roster()
	add := func(kind, id, name, text string) *api.Condition {
		return f.Add(kind, api.VMEntity+id, component.Names{"SERVER": id}, "virtual machine "+name+" "+text)
	}
	for _, id := range slices.Sorted(maps.Keys(vms)) {
		switch vm := vms[id]; {
		case vm.GivenUp:
			add("machine-failed", id, vm.Name, "stopped unexpectedly, and is not restarted")
		case vm.Crashed:
			add("machine-failed", id, vm.Name, "stopped unexpectedly, and has not restarted yet")
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range running {
		switch s, misplaced := a.vms.misplaced[g.id]; {
		case g.job != "":
		case misplaced:
			text := "runs on " + f.Node + ", but Nova has it on " + cmp.Or(s.Host, "no host")
			c := add("machine-misplaced", g.id, g.name, text)
			if s.Task == "migrating" { // nova refuses a reboot
				c.Next = "openstack server set --state error " + g.id
			}
		case g.paused && vms[g.id].Active:
			c := add("machine-failed", g.id, g.name, "paused unexpectedly; its disk may have failed or be full")
			c.Next = "openstack server reboot --hard " + g.id
		}
	}
	return nil
}
