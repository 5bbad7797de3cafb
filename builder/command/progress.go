package command

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"roost/builder"
)

// logInterval is how often a running stage is reported when the output is not a terminal.
const logInterval = 30 * time.Second

// progress displays the progress of long-running work. Each line starts with the elapsed time. On a terminal it
// redraws one status line. Otherwise it prints a line when a stage has run for a second, then every 30 seconds, and
// when the stage ends.
type progress struct {
	w       io.Writer
	columns func() int // returns the terminal width; nil if w is not a terminal
	done    chan struct{}
	ended   chan struct{}

	mu      sync.Mutex // guards the fields below, and w
	begin   time.Time
	running []*stage // stages in start order
}

// stage is a running build stage.
type stage struct {
	name, description string
	state             string    // latest progress text; empty if none was reported
	logged            time.Time // time of the last log line; initially backdated, so that the first line follows soon
}

// showProgress starts a progress display, which the caller must close. columns is nil if w is not a terminal.
func showProgress(w io.Writer, columns func() int) *progress {
	p := &progress{w: w, columns: columns, begin: time.Now(), done: make(chan struct{}), ended: make(chan struct{})}
	go p.tick()
	return p
}

// withProgress displays one stage while work runs. The caller reports the result.
func withProgress(w io.Writer, name, description string, work func() error) error {
	p := showProgress(w, terminalColumns(w))
	defer p.Close()
	p.watch(builder.Event{Stage: name, Begin: true, Text: description})
	return work()
}

// terminalColumns returns a function that reports the current terminal width, or nil if w is not a terminal.
func terminalColumns(w io.Writer) (columns func() int) {
	f, ok := w.(*os.File)
	if !ok {
		return nil
	}
	if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err != nil {
		return nil
	}
	return func() int {
		size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
		if err != nil || size.Col == 0 {
			return 80
		}
		return int(size.Col)
	}
}

// Close stops the display and clears the status line.
func (p *progress) Close() {
	close(p.done)
	<-p.ended
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = nil
	p.draw()
}

// tick refreshes the display every second.
func (p *progress) tick() {
	defer close(p.ended)
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	for {
		select {
		case <-p.done:
			return
		case <-ticker.C:
			p.mu.Lock()
			p.logRunning()
			p.draw()
			p.mu.Unlock()
		}
	}
}

// watch handles a build event.
func (p *progress) watch(e builder.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.IndexFunc(p.running, func(s *stage) bool { return s.name == e.Stage })
	switch {
	case e.Warning:
		p.print("roost: warning: " + e.Text)
	case e.Begin:
		p.running = append(p.running,
			&stage{name: e.Stage, description: e.Text, logged: time.Now().Add(time.Second - logInterval)})
	case e.Done:
		if at >= 0 {
			p.running = slices.Delete(p.running, at, at+1)
		}
		p.printStage(e.Stage, "done: "+e.Text)
	case at >= 0 && e.Total > 0:
		p.running[at].state = fmt.Sprintf("%d of %d MB  %s", e.Bytes/1e6, e.Total/1e6, e.Text)
	case at >= 0:
		p.running[at].state = e.Text
	}
	p.draw()
}

// logRunning prints each stage that was not reported within logInterval. It does nothing on a terminal.
func (p *progress) logRunning() {
	if p.columns != nil {
		return
	}
	for _, s := range p.running {
		if now := time.Now(); now.Sub(s.logged) >= logInterval {
			s.logged = now
			p.printStage(s.name, cmp.Or(s.state, s.description))
		}
	}
}

func (p *progress) printStage(stage, text string) {
	p.print(fmt.Sprintf("%s  %-9s %s", p.elapsed(), stage, text))
}

// print prints a permanent line.
func (p *progress) print(line string) {
	if p.columns != nil {
		line = "\r\033[K" + line
	}
	fmt.Fprintln(p.w, line)
}

// draw redraws the status line.
func (p *progress) draw() {
	if p.columns == nil {
		return
	}
	var parts []string
	for _, s := range p.running {
		parts = append(parts, s.name+" "+cmp.Or(s.state, s.description))
	}
	line := ""
	if len(parts) > 0 {
		line = p.elapsed() + "  " + strings.Join(parts, "; ")
	}
	if limit := p.columns() - 1; len(line) > limit {
		line = strings.ToValidUTF8(line[:limit], "")
	}
	fmt.Fprint(p.w, "\r\033[K"+line)
}

// elapsed formats the time since the start as minutes and seconds.
func (p *progress) elapsed() string {
	seconds := int(time.Since(p.begin).Seconds())
	return fmt.Sprintf("%4d:%02d", seconds/60, seconds%60)
}
