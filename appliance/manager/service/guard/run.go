package guard

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"sync"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/linux/guarded"
)

// tick is the period at which the guard reads its socket. Answering in batches costs a voter much less than waking for
// each heartbeat.
const tick = Interval / 4

// process is a guard with its files.
type process struct {
	Guard
	files   Files
	loaded  []byte
	written api.GuardStatus
}

// Run runs the guard of the host with the given root directory until ctx ends.
func Run(ctx context.Context, root string, log *slog.Logger) error {
	s, err := listen()
	if err != nil {
		return err
	}
	defer unix.Close(s.fd)
	p := &process{files: Files{root}}
	if err := p.files.Read(StatusFile, &p.Status); err != nil {
		return fmt.Errorf("cannot read the guard's last status: %w", err)
	}
	p.Workloads = guarded.Registry{Root: root}
	p.Send = s.send
	p.Now = uptime
	p.Watchdog = &device{
		open: func() (timer, error) { return openTimer(root) }, now: uptime,
		running: p.Status.Lease != nil, verified: p.Status.Lease != nil && p.Status.Lease.WatchdogSeconds > 0,
	}
	if err := p.reload(); err != nil { // without its orders, it would thaw the workloads
		return err
	}
	failures := make(chan error, 1) // the journal may block
	var logger sync.WaitGroup
	logger.Go(func() { logChanges(log, failures) })
	defer logger.Wait()
	defer close(failures)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for n := 0; ctx.Err() == nil; n++ {
		s.drain(p.Receive)
		if n%2 == 0 {
			if err := errors.Join(p.reload(), p.Step(), p.publish()); err != nil && len(failures) == 0 {
				failures <- err
			}
		}
		<-ticker.C
	}
	return p.Close()
}

func logChanges(log *slog.Logger, failures <-chan error) {
	last := ""
	for err := range failures {
		if err.Error() != last {
			log.Error("cannot enforce the guard's orders", "error", err)
		}
		last = err.Error()
	}
}

func (p *process) reload() error {
	b, err := os.ReadFile(p.files.Path(ConfigFile))
	if err == nil && !bytes.Equal(b, p.loaded) {
		var c Config
		if err = json.Unmarshal(b, &c); err == nil {
			p.loaded = b
			p.Configure(c)
		}
	}
	if err != nil {
		return fmt.Errorf("cannot read the guard's orders: %w", err)
	}
	return nil
}

func (p *process) publish() error {
	if reflect.DeepEqual(p.Status, p.written) {
		return nil
	}
	if err := p.files.Write(StatusFile, p.Status); err != nil {
		return fmt.Errorf("cannot write the guard's status: %w", err)
	}
	p.written = p.Status
	return nil
}

// Prioritize gives this process real-time priority, and locks the memory that it uses. The unit cannot do the former:
// it would fail to start where cgroups forbid it.
func Prioritize() error {
	err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT)
	priority := int32(40) // below the kernel's interrupt threads
	if _, _, errno := syscall.AllThreadsSyscall(
		unix.SYS_SCHED_SETSCHEDULER, 0, unix.SCHED_RR, uintptr(unsafe.Pointer(&priority))); errno != 0 {
		err = errors.Join(err, fmt.Errorf("cannot set real-time priority: %w", errno))
	}
	return err
}
