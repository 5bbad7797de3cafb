package command

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"roost/builder"
)

// build sends the events of a build that compiles for 70 seconds.
func build(p *progress) {
	p.watch(builder.Event{Stage: "fetch", Begin: true, Text: "136 packages"})
	p.watch(builder.Event{Stage: "compile", Begin: true, Text: "2 programs"})
	time.Sleep(500 * time.Millisecond)
	p.watch(builder.Event{Stage: "fetch", Done: true, Text: "136 packages"})
	p.watch(builder.Event{Stage: "assemble", Begin: true, Text: "edge 1.0.0"})
	time.Sleep(9 * time.Second)
	p.watch(builder.Event{Stage: "assemble", Text: "waits for the programs"})
	p.watch(builder.Event{Stage: "compile", Text: "12 of 640 packages"})
	p.watch(builder.Event{Warning: true, Text: "no mirror answers"})
	time.Sleep(time.Minute)
	p.watch(builder.Event{Stage: "compile", Done: true, Text: "2 programs"})
}

// TestProgressInLog checks that a stage is logged after a second, every 30 seconds and at its end, and a short stage
// only at its end.
func TestProgressInLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		p := showProgress(&said, nil)
		build(p)
		p.Close()
		want := `   0:00  fetch     done: 136 packages
   0:01  compile   2 programs
   0:02  assemble  edge 1.0.0
roost: warning: no mirror answers
   0:31  compile   12 of 640 packages
   0:32  assemble  waits for the programs
   1:01  compile   12 of 640 packages
   1:02  assemble  waits for the programs
   1:09  compile   done: 2 programs
`
		if said.String() != want {
			t.Errorf("it says\n%swant\n%s", &said, want)
		}
	})
}

// TestProgressOnTerminal checks that the status line updates every second, fits the terminal and is cleared at the
// end.
func TestProgressOnTerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		p := showProgress(&said, func() int { return 40 })
		build(p)
		p.Close()
		var stays []string
		drawn := map[string]bool{}
		for line := range strings.SplitSeq(said.String(), "\n") {
			moves := strings.Split(line, "\r\033[K")
			stays = append(stays, moves[len(moves)-1])
			for _, m := range moves {
				drawn[m] = true
				if len(m) > 39 {
					t.Errorf("%q is wider than the terminal", m)
				}
			}
		}
		want := "   0:00  fetch     done: 136 packages\nroost: warning: no mirror answers\n   1:09  compile   done: 2 programs\n"
		if got := strings.Join(stays, "\n"); got != want {
			t.Errorf("it leaves\n%s\nwant\n%s", got, want)
		}
		for _, line := range []string{
			"   0:05  compile 2 programs; assemble e", "   0:42  compile 12 of 640 packages; as",
		} {
			if !drawn[line] {
				t.Errorf("it never shows %q", line)
			}
		}
	})
}
