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

// sayAgain is how often a log hears of work that goes on.
const sayAgain = 30 * time.Second

// progress shows how far long work is. Each line begins with the time since the work began. A terminal has one line
// that moves; a log gets one for each stage that takes more than a moment, one each half minute, and one at the end of
// each.
type progress struct {
	w       io.Writer
	columns func() int // of the terminal; nil: it is none
	done    chan struct{}
	ended   chan struct{}

	mu      sync.Mutex // guards what is below, and w
	begin   time.Time
	running []*stage // in the order in which they began
}

// stage is one that is under way.
type stage struct {
	name, about string
	state       string    // how far it is; empty: nobody knows
	said        time.Time // when a log heard of it; at first, so that it soon does
}

// showProgress begins to show work; it has to be closed. Columns are nil where w is no terminal.
func showProgress(w io.Writer, columns func() int) *progress {
	p := &progress{w: w, columns: columns, begin: time.Now(), done: make(chan struct{}), ended: make(chan struct{})}
	go p.tick()
	return p
}

// during shows one piece of work while it is done. What came of it is the caller's to say.
func during(w io.Writer, name, about string, work func() error) error {
	p := showProgress(w, terminal(w))
	defer p.Close()
	p.watch(builder.Event{Stage: name, Begin: true, Text: about})
	return work()
}

// terminal returns what tells how wide a terminal is; nil where w is none.
func terminal(w io.Writer) (columns func() int) {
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

// Close clears the moving line.
func (p *progress) Close() {
	close(p.done)
	<-p.ended
	p.mu.Lock()
	defer p.mu.Unlock()
	p.running = nil
	p.draw()
}

// tick keeps the clock running.
func (p *progress) tick() {
	defer close(p.ended)
	each := time.NewTicker(time.Second)
	defer each.Stop()
	for {
		select {
		case <-p.done:
			return
		case <-each.C:
			p.mu.Lock()
			p.remind()
			p.draw()
			p.mu.Unlock()
		}
	}
}

// watch takes what a workshop tells.
func (p *progress) watch(e builder.Event) {
	p.mu.Lock()
	defer p.mu.Unlock()
	at := slices.IndexFunc(p.running, func(s *stage) bool { return s.name == e.Stage })
	switch {
	case e.Warning:
		p.print("roost: warning: " + e.Text)
	case e.Begin:
		p.running = append(p.running,
			&stage{name: e.Stage, about: e.Text, said: time.Now().Add(time.Second - sayAgain)})
	case e.Done:
		if at >= 0 {
			p.running = slices.Delete(p.running, at, at+1)
		}
		p.say(e.Stage, "done: "+e.Text)
	case at >= 0 && e.Total > 0:
		p.running[at].state = fmt.Sprintf("%d of %d MB  %s", e.Bytes/1e6, e.Total/1e6, e.Text)
	case at >= 0:
		p.running[at].state = e.Text
	}
	p.draw()
}

// remind tells a log of the stages that it has not heard of for long.
func (p *progress) remind() {
	if p.columns != nil {
		return
	}
	for _, s := range p.running {
		if now := time.Now(); now.Sub(s.said) >= sayAgain {
			s.said = now
			p.say(s.name, cmp.Or(s.state, s.about))
		}
	}
}

func (p *progress) say(stage, text string) {
	p.print(fmt.Sprintf("%s  %-9s %s", p.clock(), stage, text))
}

// print prints a line that stays.
func (p *progress) print(line string) {
	if p.columns != nil {
		line = "\r\033[K" + line
	}
	fmt.Fprintln(p.w, line)
}

// draw draws the moving line anew.
func (p *progress) draw() {
	if p.columns == nil {
		return
	}
	var parts []string
	for _, s := range p.running {
		parts = append(parts, s.name+" "+cmp.Or(s.state, s.about))
	}
	line := ""
	if len(parts) > 0 {
		line = p.clock() + "  " + strings.Join(parts, "; ")
	}
	if most := p.columns() - 1; len(line) > most {
		line = strings.ToValidUTF8(line[:most], "")
	}
	fmt.Fprint(p.w, "\r\033[K"+line)
}

// clock is the time since the work began, in minutes and seconds.
func (p *progress) clock() string {
	seconds := int(time.Since(p.begin).Seconds())
	return fmt.Sprintf("%4d:%02d", seconds/60, seconds%60)
}
