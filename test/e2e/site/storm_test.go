package site

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/lab"
	"roost/images/sleep"
	"roost/test/e2e"
	"roost/test/scenario"
)

// stateSize is that of /var on machines whose disk a test fills.
const stateSize = 2 << 30

// storm is programs on the worker that change their alarms without a pause, while parts of the site fail.
type storm struct {
	*site
	inbox   inbox
	random  *rand.Rand
	notices int
	raised  map[string]string // texts by program/name, as the worker has accepted them
}

// stormSteps fail parts of a site with a witness while alarms change without a pause.
func (s *site) stormSteps() {
	s.T.Helper()
	w := &storm{site: s, random: rand.New(rand.NewPCG(scenario.Seed(s.T), 2)), raised: map[string]string{}}
	s.Step("add a receiver of alarms", func(ctx context.Context) error { return w.inbox.open(ctx, s) })
	s.Step("in a storm of alarms, the active controller loses its power", w.during("takeover", s.FailOver))
	s.Step("in a storm, the disks of the worker and the active controller are full", w.during("full", w.fillDisks))
	s.Step("in a storm, all machines lose their power", w.blackout)
}

// during returns a phase in which something fails while the storm goes on. Afterwards the site must have exactly the
// alarms that the worker accepted.
func (s *storm) during(name string, fail func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		if err := s.announce(ctx, name); err != nil {
			return err
		}
		over := make(chan struct{})
		group, both := errgroup.WithContext(ctx)
		group.Go(func() error {
			defer close(over)
			return fail(both)
		})
		group.Go(func() error {
			for {
				if err := s.gust(both); err != nil {
					return err
				}
				select {
				case <-over:
					return nil
				default:
				}
			}
		})
		if err := group.Wait(); err != nil {
			return err
		}
		return s.judge(ctx, name)
	}
}

// gust changes 200 of 400 alarms, in about a second.
func (s *storm) gust(ctx context.Context) error {
	for range 200 {
		s.notices++
		n := api.Notice{
			Verb: api.Clear, Program: fmt.Sprint("p", s.random.IntN(8)), Name: fmt.Sprint("a", s.random.IntN(50)),
		}
		if s.random.IntN(2) == 0 {
			n.Verb = api.Raise
			n.Severity = api.Minor
			n.Text = fmt.Sprint("change ", s.notices)
		}
		if err := s.tell(ctx, n); err != nil {
			return err
		}
		sleep.For(ctx, 4*time.Millisecond)
	}
	return nil
}

func (s *storm) socket() client.Local { return client.Local{Socket: s.Worker.Path(api.NoticeSocket)} }

func (s *storm) tell(ctx context.Context, n api.Notice) error {
	_, err := s.socket().Notify(ctx, n)
	switch n.Verb {
	case api.Raise:
		s.raised[n.Program+"/"+n.Name] = n.Text
	case api.Clear:
		delete(s.raised, n.Program+"/"+n.Name)
	}
	return err
}

// announce starts the storm, then raises one critical alarm and logs one message. Neither may be lost in it.
func (s *storm) announce(ctx context.Context, name string) error {
	if err := s.gust(ctx); err != nil {
		return err
	}
	if err := s.tell(ctx, api.Notice{Verb: api.Log, Program: "till", Text: "logged before " + name}); err != nil {
		return err
	}
	return s.tell(ctx, api.Notice{Verb: api.Raise, Program: "till", Name: name, Severity: api.Critical, Text: name})
}

func (s *storm) judge(ctx context.Context, name string) error {
	start := time.Now()
	var known map[string]string
	if s.AwaitAlarms(ctx, func(list []api.Alarm) bool {
		known = map[string]string{}
		for _, a := range list {
			if key, ours := strings.CutPrefix(a.Name, "worker-0/program/"); ours && e2e.IsPresent(a) {
				known[key] = strings.TrimPrefix(a.Text, "worker-0: ")
			}
		}
		return maps.Equal(known, s.raised)
	}) != nil {
		return fmt.Errorf("the site has the alarms %v, want %v", known, s.raised)
	}
	s.Figure(fmt.Sprintf("from notice %d to exactly %d alarms on the site", s.notices, len(known)), e2e.Since(start))
	if err := s.inbox.await(ctx, "/program/till/"+name); err != nil {
		return err
	}
	var events []api.Entry
	if err := s.Query(ctx, &events, "event", "list", "--host", "worker-0", "--lines", "0"); err != nil {
		return err
	}
	times := 0
	for _, e := range events {
		if strings.HasSuffix(e.Text, "logged before "+name) {
			times++
		}
	}
	if times != 1 {
		return fmt.Errorf("the program's message is %d times among %d events, want once", times, len(events))
	}
	return nil
}

// fillDisks leaves no byte free until an alarm that was raised meanwhile has reached the receiver.
func (s *storm) fillDisks(ctx context.Context) error {
	name, err := s.Active(ctx)
	if err != nil {
		return err
	}
	machines := []*lab.Machine{s.Worker, s.MachineOf(name)}
	for _, m := range machines {
		fill := fmt.Sprintf("head -c %d /dev/zero 2>&1 >/var/filler | grep -q 'No space'", stateSize)
		if err := s.Script(ctx, m, fill); err != nil {
			return err
		}
	}
	for _, host := range []string{"worker-0", name} {
		if _, err := s.prints(ctx, []string{"host", "disk-usage", host}, "/var/filler"); err != nil {
			return err
		}
	}
	if err := s.Script(ctx, machines[1], "roost alarm raise no-room 'no room' --severity critical"); err != nil {
		return err
	}
	if err := s.inbox.await(ctx, "/no-room"); err != nil {
		return err
	}
	for _, m := range machines {
		if err := s.Script(ctx, m, "rm /var/filler"); err != nil {
			return err
		}
	}
	return s.AwaitVoters(ctx, 3)
}

// blackout ends the programs, too. In a storm the worker's disk is some seconds behind them: the site must agree with
// what the disk had.
func (s *storm) blackout(ctx context.Context) error {
	const name = "blackout"
	names := []string{"controller-0", "controller-1", "witness-0", "worker-0"}
	for _, host := range names[:3] { // first, so that only the worker knows of what follows
		if err := s.MachineOf(host).PowerOff(); err != nil {
			return err
		}
	}
	if err := s.announce(ctx, name); err != nil {
		return err
	}
	for start := time.Now(); s.Script(ctx, s.Worker, `grep -rq '"name":"`+name+`"' /var/lib/roost`) != nil; {
		if err := s.gust(ctx); err != nil || time.Since(start) > scenario.Stretch(time.Minute) {
			return errors.Join(errors.New("the alarm does not reach the worker's disk"), err)
		}
	}
	if err := s.gust(ctx); err != nil {
		return err
	}
	if err := s.powerCycle(ctx, names...); err != nil {
		return err
	}
	kept, err := s.socket().Notify(ctx, api.Notice{Verb: api.ListAlarms, Name: api.AllAlarms})
	if err != nil {
		return err
	}
	clear(s.raised)
	for _, n := range kept {
		if n.Program != "" {
			s.raised[n.Program+"/"+n.Name] = n.Text
		}
	}
	return s.judge(ctx, name)
}
