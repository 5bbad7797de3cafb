package quorum

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/test/scenario"
)

// TestNemesis has clients write while hosts, their clocks, disks and wires fail in every way that one can arrange. No
// acknowledged write is lost, no two controllers are active, and in the end all is well by itself.
//
// The seed repeats the faults of a run, though not their exact moments.
func TestNemesis(t *testing.T) {
	length := 30 * time.Second
	if scenario.Is("nemesis") {
		length = longRun
	}
	injectFaults(t, false, length)
}

// TestNemesisWithWitness is the same for a site of two controllers and a witness.
func TestNemesisWithWitness(t *testing.T) {
	scenario.Require(t, "nemesis", "race")
	length := longRun
	if scenario.Is("race") {
		length = 30 * time.Second
	}
	injectFaults(t, true, length)
}

const longRun = 25 * time.Minute

func injectFaults(t *testing.T, witness bool, length time.Duration) {
	t.Helper()
	seed := scenario.Seed(t)
	s := newSite(t.Context(), t, witness)
	eventually(t, s.healthy)

	c := &crowd{site: s, began: time.Now()}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var working sync.WaitGroup
	working.Go(func() { c.run(ctx, seed) })
	n := &nemesis{t: t, site: s, crowd: c}
	n.run(rand.New(rand.NewPCG(seed, clients)), length)
	began := time.Now()
	eventually(t, s.healthy)
	scenario.Figure(t, t.Name()+": healthy after the last fault", time.Since(began).Round(time.Millisecond).String())
	stop()
	working.Wait()

	c.judge(t)
}

// judge compares what clients and controllers noted with what is there now, which is the same everywhere.
func (c *crowd) judge(t *testing.T) {
	t.Helper()
	var all answer
	for i, h := range c.site.hosts {
		if h.Witness {
			continue
		}
		var a answer
		eventually(t, func() (err error) { a, err = h.ask(request{Do: "all"}); return err })
		if i > 0 && !reflect.DeepEqual(a.List, all.List) {
			t.Errorf("%s has %d elements, others have others or %d", h.Name, len(a.List), len(all.List))
		}
		all = a
	}
	var notes []note
	for _, h := range c.site.hosts { // a witness has none
		notes = append(notes, notesIn(t, h.Notes)...)
	}
	answered, unknown := c.count()
	scenario.Figure(t, t.Name()+": requests", fmt.Sprintf(
		"answered %v, without an answer %d, refused %d; %d elements, %d effects",
		answered, unknown, c.refused, len(all.List), len(all.Effects)))
	for _, do := range []string{"read", "swap", "append", "length"} {
		if answered[do] < 10 {
			t.Errorf("only %d times an answer to %s: this proves nothing", answered[do], do)
		}
	}
	faults := append(judgeRegisters(c.history), judgeList(c.history, all.List)...)
	for _, fault := range append(faults, judgeEpochs(notes, all.Effects)...) {
		t.Error(fault)
	}
	if t.Failed() {
		c.keep(t, notes, all)
	}
}

// keep leaves what was noted beside the logs of the hosts, for who runs the test with -artifacts.
func (c *crowd) keep(t *testing.T, notes []note, end answer) {
	t.Helper()
	b, err := json.Marshal(map[string]any{"history": c.history, "notes": notes, "end": end})
	if err == nil {
		err = os.WriteFile(filepath.Join(t.ArtifactDir(), "history.json"), b, 0o600)
	}
	if err != nil {
		t.Error(err)
	}
}

func notesIn(t *testing.T, file string) (notes []note) {
	t.Helper()
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for d := json.NewDecoder(bufio.NewReader(f)); ; {
		var n note
		err := d.Decode(&n)
		if errors.Is(err, io.EOF) {
			return notes
		}
		if err != nil {
			t.Fatal(err)
		}
		notes = append(notes, n)
	}
}

// nemesis makes trouble.
type nemesis struct {
	t     *testing.T
	site  *site
	crowd *crowd
	loss  sync.Mutex // one host loses its data at a time
}

// trouble lasts until ctx ends, and is over when the function returns.
type trouble struct {
	name string
	make func(n *nemesis, ctx context.Context, random *rand.Rand)
}

// run makes every kind of trouble in turn, and now and then two at once.
func (n *nemesis) run(random *rand.Rand, length time.Duration) {
	all := troubles()
	for end := time.Now().Add(length); time.Now().Before(end); {
		for _, i := range random.Perm(len(all)) {
			now := []trouble{all[i]}
			if random.IntN(4) == 0 {
				now = append(now, all[random.IntN(len(all))])
			}
			lasts := time.Second + time.Duration(random.Int64N(int64(3*time.Second)))
			ctx, cancel := context.WithTimeout(n.t.Context(), lasts)
			var wait sync.WaitGroup
			for _, trouble := range now {
				n.t.Logf("%6.1f s: %s for %.1f s", time.Since(n.crowd.began).Seconds(), trouble.name, lasts.Seconds())
				own := rand.New(rand.NewPCG(random.Uint64(), 0))
				wait.Go(func() { trouble.make(n, ctx, own) })
			}
			wait.Wait()
			cancel()
			if !rest(n.t.Context(), time.Duration(random.Int64N(int64(time.Second)))) || time.Now().After(end) {
				break
			}
		}
	}
}

// active returns the host of the active controller, or any.
func (n *nemesis) active(random *rand.Rand) (int, *host) {
	first := random.IntN(voters)
	for i := range voters {
		if a, err := n.site.hosts[(first+i)%voters].ask(request{Do: "members"}); err == nil && a.Active != nil {
			for j, h := range n.site.hosts {
				if h.Name == a.Active.Host {
					return j, h
				}
			}
		}
	}
	return first, n.site.hosts[first]
}

func troubles() []trouble {
	return []trouble{
		{"active controller killed", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			_, h := n.active(random)
			h.power.shut()
			defer h.power.reopen()
			h.signal(unix.SIGKILL)
			<-ctx.Done()
		}},
		{"killed after an acknowledgement", func(n *nemesis, ctx context.Context, _ *rand.Rand) {
			n.crowd.doom.Store(true)
			<-ctx.Done()
		}},
		{"all killed", func(n *nemesis, ctx context.Context, _ *rand.Rand) {
			for _, h := range n.site.hosts {
				h.signal(unix.SIGKILL)
			}
			<-ctx.Done()
		}},
		{"active controller paused", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			_, h := n.active(random)
			h.signal(unix.SIGSTOP)
			defer h.signal(unix.SIGCONT)
			<-ctx.Done()
		}},
		{"active controller cut off", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			i, _ := n.active(random)
			n.cut(ctx, func(from, to int) bool { return from == i || to == i })
		}},
		{"active controller hears nobody", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			i, _ := n.active(random)
			n.cut(ctx, func(_, to int) bool { return to == i })
		}},
		{"nobody hears the active controller", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			i, _ := n.active(random)
			n.cut(ctx, func(from, _ int) bool { return from == i })
		}},
		{"any wires cut", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			n.cut(ctx, func(_, _ int) bool { return random.IntN(2) == 0 })
		}},
		{"slow wires", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			n.wires(func(w *wire) { w.slow(time.Duration(random.Int64N(int64(300 * time.Millisecond)))) })
			<-ctx.Done()
			n.wires(func(w *wire) { w.slow(0) })
		}},
		{"slow disks", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			for _, h := range n.site.hosts {
				_, _ = h.ask(request{Do: "disk", Time: time.Duration(random.Int64N(int64(time.Second)))})
			}
			<-ctx.Done()
			for _, h := range n.site.hosts {
				_, _ = h.ask(request{Do: "disk"}) // one that has ended meanwhile starts without a delay
			}
		}},
		{"full disk", (*nemesis).fill},
		{"lost data", (*nemesis).lose},
		{"wrong clocks", (*nemesis).clocks},
		{"handovers", func(n *nemesis, ctx context.Context, random *rand.Rand) {
			for rest(ctx, time.Duration(random.Int64N(int64(300*time.Millisecond)))) {
				_, h := n.active(random)
				_, _ = h.ask(request{Do: "handover"}) // refused while the others are not well
			}
		}},
	}
}

func (n *nemesis) wires(f func(w *wire)) {
	for i := range voters {
		for j := range voters {
			f(n.site.wires[i][j])
		}
	}
}

// cut cuts the wires that which chooses.
func (n *nemesis) cut(ctx context.Context, which func(from, to int) bool) {
	for i := range voters {
		for j := range voters {
			if which(i, j) {
				n.site.wires[i][j].shut()
			}
		}
	}
	<-ctx.Done()
	n.wires(func(w *wire) { w.reopen() })
}

// fill takes all room on the disk of the active controller, and has the store grow until its engine ends the process.
func (n *nemesis) fill(ctx context.Context, random *rand.Rand) {
	_, h := n.active(random)
	name := filepath.Join(h.disk, "filler")
	defer os.Remove(name)
	for {
		f, err := os.OpenFile(name, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
		if err != nil {
			n.t.Error(err)
			return
		}
		for block := make([]byte, 64<<10); err == nil; {
			_, err = f.Write(block)
		}
		f.Close()
		if !errors.Is(err, unix.ENOSPC) {
			n.t.Error(err)
		}
		_, _ = h.ask(request{Do: "swap", Key: "ballast", Value: strings.Repeat("x", 256<<10)}) // until it cannot
		if !rest(ctx, 20*time.Millisecond) {
			return
		}
	}
}

// clocks sets each clock to some time. They stay wrong.
func (n *nemesis) clocks(ctx context.Context, random *rand.Rand) {
	for _, h := range n.site.hosts {
		wrong := []time.Duration{
			0, time.Until(time.Unix(0, 0)), 120 * 24 * time.Hour,
			time.Duration(random.Int64N(int64(time.Hour))) - 30*time.Minute,
		}[random.IntN(4)]
		h.mu.Lock()
		h.Clock = wrong // after a restart too
		h.mu.Unlock()
		_, _ = h.ask(request{Do: "clock", Time: wrong}) // one without a process takes it at its start
	}
	<-ctx.Done()
}

// lose has a host lose or spoil its data. It is the only one: all others vote.
func (n *nemesis) lose(ctx context.Context, random *rand.Rand) {
	n.loss.Lock()
	defer n.loss.Unlock()
	for n.site.healthy() != nil {
		if !rest(ctx, 100*time.Millisecond) {
			return
		}
	}
	h := n.site.hosts[random.IntN(voters)]
	h.power.shut()
	defer h.power.reopen()
	for h.signal(unix.SIGKILL) {
		rest(n.t.Context(), 10*time.Millisecond)
	}
	harm := []string{".", "etcd", "etcd/member/wal/*.wal", "etcd/member/snap/db"}[random.IntN(4)]
	n.t.Logf("%6.1f s: %s loses %s", time.Since(n.crowd.began).Seconds(), h.Name, harm)
	files, err := filepath.Glob(filepath.Join(h.Dir, harm))
	if err == nil && len(files) == 0 {
		err = errors.New("there is nothing to lose")
	}
	for _, file := range files {
		if err == nil {
			err = spoil(file)
		}
	}
	if err != nil {
		n.t.Error(err)
	}
	<-ctx.Done()
}

// spoil removes a directory, or turns over the bits at the beginning of a file.
func spoil(name string) error {
	info, err := os.Stat(name)
	if err != nil || info.IsDir() {
		return errors.Join(err, os.RemoveAll(name))
	}
	f, err := os.OpenFile(name, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	beginning := make([]byte, 64<<10)
	if _, err := f.ReadAt(beginning, 0); err != nil {
		return err
	}
	for i := range beginning {
		beginning[i] ^= 0xff
	}
	_, err = f.WriteAt(beginning, 0)
	return err
}
