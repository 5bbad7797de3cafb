package control

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"

	"roost/appliance/api/poll"
)

// epochLog records what happens to modules.
type epochLog struct {
	mu     sync.Mutex // guards events
	events []string
}

func (j *epochLog) add(event string) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.events = append(j.events, event)
}

func (j *epochLog) topic(name string) poll.Topic {
	return poll.Topic{Name: name, Reset: func(epoch int64) { j.add(fmt.Sprint("reset ", name, " ", epoch)) }}
}

// want checks the events since its last call, once all goroutines are blocked.
func (j *epochLog) want(t *testing.T, events ...string) {
	t.Helper()
	synctest.Wait()
	if !slices.Equal(j.events, events) {
		t.Errorf("got %q, want %q", j.events, events)
	}
	j.events = nil
}

// TestEpochOfModules checks that a topic has its epoch before any manager starts, and keeps it until its own manager
// has stopped, but no longer.
func TestEpochOfModules(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var j epochLog
		release := make(chan struct{})
		slow := func(context.Context) error {
			j.add("run")
			<-release
			j.add("stopped")
			return nil
		}
		modules := []module{
			{topic: j.topic("slow"), run: slow},
			{loops: []loop{{takeOver: func() { j.add("take over") }}}},
			{topic: j.topic("brief"), run: func(context.Context) error { return nil }},
		}
		ctx, cancel := context.WithCancel(t.Context())
		go func() {
			err := runActive(ctx, modules, 7, func(ctx context.Context, _ loop) { <-ctx.Done() })
			j.add(fmt.Sprint("returned ", err))
		}()
		j.want(t, "reset slow 7", "reset brief 7", "take over", "run")
		cancel()
		j.want(t, "reset brief 0")
		close(release)
		j.want(t, "stopped", "reset slow 0", "returned <nil>")
	})
}

func TestFailedModuleEndsTheEpoch(t *testing.T) {
	var j epochLog
	failure := errors.New("it has failed")
	modules := []module{{topic: j.topic("idle")}, {run: func(context.Context) error { return failure }}}
	if err := runActive(t.Context(), modules, 7, nil); !errors.Is(err, failure) {
		t.Errorf("got %v", err)
	}
	if want := []string{"reset idle 7", "reset idle 0"}; !slices.Equal(j.events, want) {
		t.Errorf("got %q, want %q", j.events, want)
	}
}
