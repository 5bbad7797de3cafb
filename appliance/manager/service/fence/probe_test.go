package fence

import (
	"context"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

func TestDiskProbe(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a := NewAgent(AgentConfig{})
		results := make(chan error)
		defer close(results)
		go a.probeDisk(t.Context(), func(string) error { return <-results })
		for _, ordered := range []bool{false, true} {
			a.receive(api.GuardOrders{ProbeDisk: ordered})
			<-time.After(time.Minute)
			if a.current().DiskFailed != ordered {
				t.Errorf("a disk that hangs: probed %t, failed %t", ordered, !ordered)
			}
		}
		for err, want := range map[error]bool{nil: false, unix.ENOSPC: false, unix.EIO: true, unix.EROFS: true} {
			results <- err
			synctest.Wait()
			if a.current().DiskFailed != want {
				t.Errorf("after %v, the disk has failed: %t", err, !want)
			}
		}
	})
}

func TestStoppedMonitorIsReachable(t *testing.T) {
	monitor, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	endpoint := monitor.Addr().String()
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if !isReachable(t.Context(), endpoint) || isReachable(expired, endpoint) {
		t.Error("an answer and a timeout are not distinguished")
	}
	must(t, monitor.Close())
	if !isReachable(t.Context(), endpoint) {
		t.Error("a refused connection counts as a failed network")
	}
}
