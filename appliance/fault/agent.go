package fault

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"roost/appliance/api"
)

const (
	burst      = 20 * time.Millisecond // changes within this time are sent together
	quickSends = 10                    // one after the other; then there is one each second
	wholeEvery = time.Minute           // all is sent again, should the site have lost some of it
	sendLimit  = 30 * time.Second
	resend     = 2 * time.Second // to a site that did not answer
	older      = time.Minute     // likewise, where the controller's release does not know the request

	// Sources are known to have ended only when all others had the time to look.
	firstLook = 10 * time.Minute

	mostBytes = 1 << 20 // of the texts of one source, and about as much of one request
)

// Site is where a host sends what it finds wrong; client.Client is one.
type Site interface {
	SendAlarms(ctx context.Context, alarms api.HostAlarms) error
}

// Agent is the half on a host. It keeps what each source there finds wrong, and sees to it that the site knows the
// same. It is also a part of the host's heartbeat, which tells when another controller became active.
type Agent struct {
	site    Site
	log     *slog.Logger
	run     string
	changed chan struct{} // holds a token when there may be something to send

	mu      sync.Mutex // guards the fields below
	sources map[string]*source
	began   time.Time
	whole   time.Time // when everything was last to be sent
	serial  int64
	epoch   int64 // of the controller that answered last
}

// source is one that settles its conditions.
type source struct {
	wrong   []api.Condition
	version int64 // grows with each change
	sent    int64 // version that the site has
}

// NewAgent makes an agent. Its sources may settle before it runs.
func NewAgent(site Site, log *slog.Logger) *Agent {
	now := time.Now()
	return &Agent{
		site: site, log: log, run: rand.Text(), changed: make(chan struct{}, 1), sources: map[string]*source{},
		began: now, whole: now,
	}
}

// Expect says that a source is there, though it cannot tell yet what is wrong. What it said before this agent began
// stands until then.
func (a *Agent) Expect(name string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.sources[name] == nil {
		a.sources[name] = &source{}
	}
}

// Settle takes everything that source finds wrong now; what it does not say any more is over. Each source calls it
// every time it looks. It never blocks and never fails: the site gets the newest state as soon as it can be reached.
func (a *Agent) Settle(name string, wrong []api.Condition) {
	wrong = bounded(wrong)
	a.mu.Lock()
	defer a.mu.Unlock()
	s := a.sources[name]
	if s == nil {
		s = &source{}
		a.sources[name] = s
	} else if s.version > 0 && !isNews(s.wrong, wrong) {
		s.wrong = wrong // goes with the next whole set
		return
	}
	s.wrong = wrong
	s.version++
	a.nudge()
}

// Wrong returns everything that the sources find wrong.
func (a *Agent) Wrong() (all []api.Condition) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, s := range a.sources {
		all = append(all, s.wrong...)
	}
	return bounded(all)
}

func (a *Agent) nudge() {
	select {
	case a.changed <- struct{}{}:
	default:
	}
}

// bounded returns conditions in a fixed order, the most severe first, without those that are too much to send.
func bounded(wrong []api.Condition) []api.Condition {
	wrong = slices.Clone(wrong)
	slices.SortFunc(wrong, func(a, b api.Condition) int {
		return cmp.Or(
			cmp.Compare(b.Severity.Rank(), a.Severity.Rank()), strings.Compare(a.Kind, b.Kind),
			strings.Compare(a.Entity, b.Entity),
		)
	})
	size := 0
	for i := range wrong {
		if size += sizeOf(&wrong[i]); size > mostBytes {
			return wrong[:i]
		}
	}
	return wrong
}

func sizeOf(c *api.Condition) int {
	return 100 + len(c.Kind) + len(c.Entity) + len(c.Text) + len(c.Next)
}

// isNews reports whether the site must know at once. Other numbers in a text can wait: a busy processor has new ones
// every time.
func isNews(before, now []api.Condition) bool {
	return !slices.EqualFunc(before, now, func(a, b api.Condition) bool {
		if a.Kind != custom {
			a.Text, b.Text = withoutDigits(a.Text), withoutDigits(b.Text)
		}
		a.Since, b.Since = time.Time{}, time.Time{}
		return a == b
	})
}

func withoutDigits(text string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, text)
}

// Report says that the host tells by itself what is wrong with it.
func (a *Agent) Report(_ context.Context, r *api.Report) error {
	r.Supports = append(r.Supports, api.Alarms)
	return nil
}

// Apply sends everything again when another controller has become active, and else now and then: right after a report
// the controller is awake anyway.
func (a *Agent) Apply(_ context.Context, o *api.Orders) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if o.Epoch != a.epoch || time.Since(a.whole) >= wholeEvery {
		a.epoch, a.whole = o.Epoch, time.Now()
		a.forget()
	}
	return nil
}

// forget has everything sent again.
func (a *Agent) forget() {
	for _, s := range a.sources {
		s.sent = 0
	}
	a.nudge()
}

// Run sends what changes until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	pace := rate.NewLimiter(rate.Every(time.Second), quickSends)
	var failed error
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-a.changed:
			pause(ctx, burst)
			if pace.Wait(ctx) != nil {
				continue // ctx ended
			}
			err := a.send(ctx)
			switch {
			case ctx.Err() != nil:
			case err != nil && failed == nil:
				a.log.Warn("cannot tell the site what is wrong here; it will be told later", "error", err)
			case err == nil && failed != nil:
				a.log.Info("the site knows again what is wrong here")
			}
			if failed = err; err != nil {
				a.nudge()
				pause(ctx, patience(err))
			}
		}
	}
	return nil
}

func patience(err error) time.Duration {
	if api.NotFound.In(err) {
		return older
	}
	return resend
}

func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// send sends all that the site does not know, in as many requests as it takes. Each source goes once: one that changes
// meanwhile waits for the next call, or it could keep the site busy without a pause.
func (a *Agent) send(ctx context.Context) error {
	done := map[string]bool{}
	for {
		request, versions := a.next(done)
		if len(versions) == 0 {
			return nil
		}
		limited, cancel := context.WithTimeout(ctx, sendLimit)
		err := a.site.SendAlarms(limited, request)
		cancel()
		if err != nil {
			return err
		}
		a.mu.Lock()
		for name, version := range versions {
			a.sources[name].sent, done[name] = version, true
		}
		a.mu.Unlock()
	}
}

// next returns what is to be sent now of the sources that are not done, and which version of each source that is.
func (a *Agent) next(done map[string]bool) (request api.HostAlarms, versions map[string]int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.serial++
	request = api.HostAlarms{Schema: 1, Run: a.run, Serial: a.serial, Now: time.Now()}
	versions = map[string]int64{}
	names := slices.Sorted(maps.Keys(a.sources))
	if time.Since(a.began) >= firstLook {
		request.Names = names
	}
	size := 0
	for _, name := range names {
		s := a.sources[name]
		if s.sent == s.version || done[name] {
			continue
		}
		for i := range s.wrong {
			size += sizeOf(&s.wrong[i])
		}
		if len(versions) > 0 && size > mostBytes {
			break
		}
		versions[name] = s.version
		request.Sources = append(request.Sources, api.AlarmSource{Name: name, Wrong: s.wrong})
	}
	return request, versions
}
