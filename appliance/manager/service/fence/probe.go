package fence

import (
	"context"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"roost/images/sleep"
)

const (
	probeInterval = 10 * time.Second
	writeTimeout  = 10 * time.Second
	dialTimeout   = 2500 * time.Millisecond // timeout for two SYNs
)

// probes is the state of a host's checks for partial failures. A daemon whose pages are cached outlives its disk.
type probes struct {
	writing    time.Time // start of the write in progress
	diskFailed bool      // result of the last one
	monitors   map[string]bool
}

func (p probes) hasDiskFailed() bool {
	return p.diskFailed || !p.writing.IsZero() && time.Since(p.writing) > writeTimeout
}

// probeDisk writes to the system disk while the site orders that. A full disk has not failed: a fence would not help.
func (a *Agent) probeDisk(ctx context.Context, write func(path string) error) {
	for sleep.Aligned(ctx, probeInterval) {
		a.mu.Lock()
		ordered := a.orders.ProbeDisk
		a.probes.writing = time.Now()
		a.mu.Unlock()
		var err error
		if ordered {
			err = write(a.config.ProbeFile)
		}
		a.mu.Lock()
		a.probes.writing = time.Time{}
		a.probes.diskFailed = errors.Is(err, unix.EIO) || errors.Is(err, unix.EROFS)
		a.mu.Unlock()
	}
}

// writeBlock overwrites a file's only block synchronously, which wears flash less than replacing the file.
func writeBlock(path string) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|unix.O_DSYNC, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write([]byte{0})
	return errors.Join(err, f.Close())
}

func (a *Agent) probeMonitors(ctx context.Context) {
	for sleep.Aligned(ctx, probeInterval) {
		a.mu.Lock()
		endpoints := a.orders.Monitors
		a.mu.Unlock()
		reached := map[string]bool{}
		for host, endpoint := range endpoints {
			reached[host] = isReachable(ctx, endpoint)
		}
		a.mu.Lock()
		a.probes.monitors = reached
		a.mu.Unlock()
	}
}

// isReachable tests the network, not the monitor: a refused connection is an answer too.
func isReachable(ctx context.Context, endpoint string) bool {
	conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(ctx, "tcp", endpoint)
	if err == nil {
		conn.Close()
	}
	return err == nil || errors.Is(err, unix.ECONNREFUSED)
}
