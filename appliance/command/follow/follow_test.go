package follow_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/cli"
	"roost/appliance/command/follow"
)

func ExampleUntil() {
	steps := []string{"copying", "copying", "starting"}
	options := follow.Options{Subject: "the restore", Hint: "roost backup status shows it", MaxPause: time.Millisecond}
	err := follow.Until(context.Background(), os.Stdout, options, func(context.Context) (follow.Progress, error) {
		if len(steps) == 0 {
			return follow.Progress{Done: true}, nil
		}
		step := steps[0]
		steps = steps[1:]
		return follow.Step(step), nil
	})
	fmt.Println(err)
	// Output:
	// copying
	// starting
	// <nil>
}

// response is the result of one poll.
type response struct {
	progress follow.Progress
	err      error
}

// replay returns a poll that gives the responses in order, and then repeats the last.
func replay(responses ...response) follow.Poll {
	return func(context.Context) (follow.Progress, error) {
		r := responses[0]
		if len(responses) > 1 {
			responses = responses[1:]
		}
		return r.progress, r.err
	}
}

func steps(lines ...string) response { return response{progress: follow.Progress{Steps: lines}} }

func TestUntil(t *testing.T) {
	done := response{progress: follow.Progress{Done: true}}
	off := response{err: errors.New("it is off")}
	const outage = "warning: it is off; retrying\n"
	const timeout = "timed out: update 7 is still running after 1h0m0s; last known state: "
	for name, c := range map[string]struct {
		responses   []response
		output, err string
	}{
		"only changed steps are printed": {
			responses: []response{steps("a: 1", "b: 1"), steps("a: 1", "b: 2", ""), steps("a: 1", "b: 1"), done},
			output:    "a: 1\nb: 1\nb: 2\nb: 1\n",
		},
		"control characters are escaped": {responses: []response{steps("\x1b[2J"), done}, output: `\x1b[2J` + "\n"},
		"each outage is reported once": {
			responses: []response{steps("a"), off, off, steps("a"), off, done},
			output:    "a\n" + strings.Repeat(outage+"The connection is back.\n", 2),
		},
		"a failure ends the wait": {
			responses: []response{{progress: follow.Progress{Steps: []string{"a"}, Failure: errors.New("no disk")}}},
			output:    "a\n", err: "no disk",
		},
		"a timeout names the last step": {
			responses: []response{steps("a")}, output: "a\n", err: timeout + "a\n  look\n  abort",
		},
		"a timeout names the outage": {
			responses: []response{steps("a"), off}, output: "a\n" + outage, err: timeout + "it is off\n  look\n  abort",
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var output strings.Builder
				options := follow.Options{Subject: "update 7", Hint: "look\nabort", Timeout: time.Hour}
				got := ""
				if err := follow.Until(t.Context(), &output, options, replay(c.responses...)); err != nil {
					got = err.Error()
				}
				if got != c.err || output.String() != c.output {
					t.Errorf("got error %q and output %q, want %q and %q", got, &output, c.err, c.output)
				}
			})
		})
	}
}

func TestFinalErrors(t *testing.T) {
	for kind, final := range map[api.Kind]bool{
		api.Denied: true, api.NotFound: true, api.Gone: true, api.Invalid: true, api.NotAllowed: true,
		api.Busy: false, api.Misdirected: false, api.Conflict: false, "": false,
	} {
		synctest.Test(t, func(t *testing.T) {
			refusal := fmt.Errorf("cannot reach controller: %w", kind.Errorf("refused"))
			err := follow.Until(t.Context(), io.Discard, follow.Options{Timeout: time.Minute},
				replay(response{err: refusal}))
			if errors.Is(err, refusal) != final || follow.TimedOut(err) == final {
				t.Errorf("a problem of kind %q ends the wait with %v", kind, err)
			}
		})
	}
}

func TestFailFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		off := response{err: errors.New("it is off")}
		options := follow.Options{FailFirst: true, Timeout: time.Minute}
		if err := follow.Until(t.Context(), io.Discard, options, replay(off)); !errors.Is(err, off.err) {
			t.Errorf("an error of the first poll ends the wait with %v", err)
		}
		if err := follow.Until(t.Context(), io.Discard, options, replay(steps(), off)); !follow.TimedOut(err) {
			t.Errorf("an error of a later poll ends the wait with %v", err)
		}
	})
}

func TestInterruption(t *testing.T) {
	for name, poll := range map[string]follow.Poll{
		"during a pause": replay(steps()),
		"during a request that fails for another reason": func(ctx context.Context) (follow.Progress, error) {
			<-ctx.Done()
			return follow.Progress{}, errors.New("it is off")
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, interrupt := context.WithCancel(t.Context())
			time.AfterFunc(time.Minute, interrupt)
			var output strings.Builder
			options := follow.Options{Subject: "update 7", Hint: "look", Timeout: time.Hour}
			err := follow.Until(ctx, &output, options, poll)
			const want = "Update 7 continues without this command.\n  look\nroost: interrupted\n"
			if status := cli.Report(ctx, err, &output); status != 130 || output.String() != want {
				t.Errorf("%s: got status %d and output %q", name, status, &output)
			}
		})
	}
}

func TestPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var polls []time.Time
		options := follow.Options{Timeout: time.Minute}
		err := follow.Until(t.Context(), io.Discard, options, func(context.Context) (follow.Progress, error) {
			polls = append(polls, time.Now())
			return follow.Progress{}, nil
		})
		first := polls[1].Sub(polls[0])
		last := polls[len(polls)-1].Sub(polls[len(polls)-2])
		if !follow.TimedOut(err) || first != 100*time.Millisecond || last != time.Second {
			t.Errorf("the pauses grow from %v to %v, and the wait ends with %v", first, last, err)
		}
	})
}
