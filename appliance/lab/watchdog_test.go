package lab

import (
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// TestWatchdogTimer writes each word after 9 s, and closes the watchdog an hour later.
func TestWatchdogTimer(t *testing.T) {
	for words, want := range map[string]time.Duration{"": 0, "x": 19, "x x x": 37, "x V": 0, "xV": 0, "x V V Vx": 46} {
		synctest.Test(t, func(t *testing.T) {
			fifo, writer := net.Pipe()
			start := time.Now()
			expired := make(chan time.Duration, 1)
			go func() {
				defer close(expired)
				if watchdogExpires(fifo) {
					expired <- time.Since(start)
				}
			}()
			for word := range strings.FieldsSeq(words) {
				<-time.After(9 * time.Second)
				writer.Write([]byte(word))
			}
			<-time.After(time.Hour)
			fifo.Close()
			if got := <-expired; got != want*time.Second {
				t.Errorf("%q: expired after %v, want %d s", words, got, want)
			}
		})
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// fencing uses what a host needs to fence itself: the freezer, cgroup.kill and the watchdog.
func fencing(t *testing.T, root Root) {
	_, m := upContainer(t, root, "tfence")
	must(t, m.PowerOn(t.Context()))
	first := look(t, m, 1)
	must(t, m.Console(t.Context(), strings.NewReader("freeze\n"), &strings.Builder{}))
	if got := follow(t, m, "frozen, then", 1); got != "signal: killed" {
		t.Errorf("the frozen process ended with %q", got)
	}
	fifo, err := os.OpenFile(m.Path("/run/host/watchdog"), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	must(t, err)
	_, err = fifo.WriteString("x")
	must(t, err)
	must(t, fifo.Close())
	follow(t, m, "lab: the watchdog expired", 1)
	if look(t, m, 2).BootID == first.BootID {
		t.Error("the boot ID is the same after the reset")
	}
}
