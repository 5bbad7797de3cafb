package call

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/poll"
)

// connection connects a host to a topic, and keeps the size of its largest and of its last status.
type connection struct {
	topic         poll.Topic
	host          string
	largest, last atomic.Int64
}

func (c *connection) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	c.last.Store(int64(len(in.Status)))
	c.largest.Store(max(c.largest.Load(), c.last.Load()))
	out, err := c.topic.Serve(ctx, c.host, in)
	return out, errors.Join(err, ctx.Err())
}

type handler = func(context.Context, string) (string, error)

// newSite returns an active caller, and the connection of the host "a", which serves it.
func newSite(t *testing.T, handle handler) (*Caller[string, string], *connection) {
	caller := NewCaller[string, string]("test")
	caller.Topic().Reset(1)
	link := &connection{topic: caller.Topic(), host: "a"}
	var running sync.WaitGroup
	running.Go(func() { (&Callee[string, string]{Site: link, Handle: handle}).Run(t.Context()) })
	t.Cleanup(running.Wait)
	synctest.Wait()
	return caller, link
}

func TestEachCallRunsOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var runs atomic.Int32
		caller, link := newSite(t, func(_ context.Context, in string) (string, error) {
			runs.Add(1)
			time.Sleep(time.Duration(len(in)) * time.Minute) // the orders change meanwhile
			return strings.ToUpper(in), nil
		})
		var callers sync.WaitGroup
		for _, in := range []string{"", "a", "bb", "ccc"} {
			callers.Go(func() {
				if out, err := caller.Call(t.Context(), "a", in); err != nil || out != strings.ToUpper(in) {
					t.Errorf("%q returns %q and %v", in, out, err)
				}
			})
		}
		callers.Wait()
		synctest.Wait()
		if runs.Load() != 4 || link.last.Load() != int64(len("{}")) {
			t.Errorf("4 calls have run %d times, and the idle host sends %d bytes", runs.Load(), link.last.Load())
		}
	})
}

func TestErrorsAndLargeResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, link := newSite(t, func(_ context.Context, in string) (string, error) {
			time.Sleep(time.Second)
			if in == "fail" {
				return "", errors.New("it broke\x1b")
			}
			return strings.Repeat(in, MaxResult*2/3), nil
		})
		var callers sync.WaitGroup
		for in, want := range map[string]string{
			"fail": "it broke ", "xx": "the result exceeds 5 MiB", "y": "", "z": "",
		} {
			callers.Go(func() {
				_, err := caller.Call(t.Context(), "a", in)
				if err == nil && want != "" || err != nil && err.Error() != want {
					t.Errorf("%s: got %v, want %q", in, err, want)
				}
			})
		}
		callers.Wait()
		if size := link.largest.Load(); size > MaxResult {
			t.Errorf("a request has %d bytes", size)
		}
	})
}

// TestAbandonedCallsEnd has the caller lose interest in each possible way.
func TestAbandonedCallsEnd(t *testing.T) {
	for want, abandon := range map[error]func(*Caller[string, string], context.CancelFunc){
		context.Canceled: func(_ *Caller[string, string], cancel context.CancelFunc) { cancel() },
		ErrNoResponse:    func(*Caller[string, string], context.CancelFunc) { time.Sleep(time.Hour) },
		ErrInactive: func(c *Caller[string, string], _ context.CancelFunc) {
			c.Topic().Reset(0)
			c.Topic().Reset(2)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			var ended atomic.Bool
			caller, _ := newSite(t, func(ctx context.Context, _ string) (string, error) {
				<-ctx.Done()
				ended.Store(true)
				return "", nil
			})
			ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
			defer cancel()
			result := make(chan error, 1)
			go func() {
				_, err := caller.Call(ctx, "a", "")
				result <- err
			}()
			synctest.Wait()
			abandon(caller, cancel)
			err := <-result
			synctest.Wait()
			if !errors.Is(err, want) || !ended.Load() {
				t.Errorf("got %v, want %v; the host has ended the call: %t", err, want, ended.Load())
			}
		})
	}
}

func TestOnlyTheCalledHostResponds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caller, _ := newSite(t, func(context.Context, string) (string, error) { return "from a", nil })
		start := time.Now()
		result := make(chan error, 1)
		go func() {
			_, err := caller.Call(t.Context(), "b", "")
			result <- err
		}()
		synctest.Wait()
		for id := range caller.waiting {
			status := `{"` + id + `": {"value": "from c"}}`
			if _, err := caller.serve(t.Context(), "c", &api.Poll{Status: []byte(status)}); err != nil {
				t.Error(err)
			}
		}
		if err := <-result; !errors.Is(err, ErrNoResponse) || time.Since(start) != listenTimeout {
			t.Errorf("got %v after %s", err, time.Since(start))
		}
	})
}

func TestStandbyRefusesCalls(t *testing.T) {
	if _, err := NewCaller[string, string]("test").Call(t.Context(), "a", ""); !errors.Is(err, ErrInactive) {
		t.Errorf("got %v", err)
	}
}
