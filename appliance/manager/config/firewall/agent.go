package firewall

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"reflect"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/catalogue"
	"roost/appliance/api/poll"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	checkInterval   = time.Minute       // pause between comparisons with the kernel's table
	disconnectAfter = 2 * poll.Interval // time without a response of an active controller
	alteredFor      = time.Hour         // duration of the alarm for rules that had to be restored
)

// Agent maintains the table of one host. The table remains when it stops.
type Agent struct {
	Site      poll.Site
	Machine   Machine
	Root      string
	State     *durable.Dir
	Host      string // host ID
	Reconcile func(source string, conditions []api.Condition)
	Log       *slog.Logger

	mu      sync.Mutex // guards the fields below
	desired policy
	loaded  policy  // policy in the kernel; it has no configuration until the first load
	seen    listing // listing of the loaded policy
	earlier uint64  // packets that previous tables denied
	err     error
	altered time.Time
	query   string // request for details whose answer the site has not received
}

// Open reads the stored inputs. It must precede all other calls. c may be nil.
func (a *Agent) Open(c *spec.Config) { a.desired = storedPolicy(a.Root, cmp.Or(c, &spec.Config{})) }

// Configure applies a configuration. A failure raises an alarm, and is retried.
func (a *Agent) Configure(ctx context.Context, c *spec.Config) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.desired.config = c
	a.ensure(ctx)
}

// Try applies a configuration only if its rules can be loaded.
func (a *Agent) Try(ctx context.Context, c *spec.Config) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	next := a.desired
	next.config = c
	err := a.converge(ctx, next)
	if err == nil {
		a.desired = next
	}
	return err
}

// Run follows the site's members, and restores altered rules, until ctx ends.
func (a *Agent) Run(ctx context.Context) error {
	loop := &poll.Loop[status, orders]{
		Site: &connection{agent: a, contact: time.Now()}, Topic: Topic, Status: a.status,
		Apply: func(o orders) { a.apply(ctx, o) },
	}
	a.check(ctx)
	var polling sync.WaitGroup
	defer polling.Wait()
	polling.Go(func() { _ = loop.Run(ctx) }) // it does not fail
	for sleep.Aligned(ctx, checkInterval) {
		a.check(ctx)
	}
	return nil
}

// connection derives from the agent's requests whether its members are current.
type connection struct {
	agent   *Agent
	contact time.Time // last response of an active controller
}

// Poll implements [poll.Site].
func (c *connection) Poll(ctx context.Context, topic string, in *api.Poll) (*api.PollResponse, error) {
	a := c.agent
	response, err := a.Site.Poll(ctx, topic, in)
	if err == nil && response.Epoch != 0 {
		c.contact = time.Now()
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.desired
	if err == nil {
		a.query = ""
	}
	a.desired.disconnected = time.Since(c.contact) >= disconnectAfter
	ordered := err == nil && response.Digest != "" // the ports must not close before the new members are known
	if !ordered && !reflect.DeepEqual(before, a.desired) {
		a.ensure(context.WithoutCancel(ctx))
	}
	return response, err
}

func (a *Agent) apply(ctx context.Context, o orders) {
	a.mu.Lock()
	defer a.mu.Unlock()
	o.Members = o.Members.after(a.desired.members)
	if !reflect.DeepEqual(a.desired.members, o.Members) {
		b, _ := json.Marshal(o.Members) // plain structs always marshal
		if err := a.State.Write(membersFile, b); err != nil {
			a.Log.Warn("cannot store the firewall's hosts for the next boot", "error", err)
		}
	}
	a.desired.members = o.Members
	a.query = o.Query
	a.ensure(ctx)
}

func (a *Agent) check(ctx context.Context) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.ensure(ctx)
}

// ensure loads the desired rules, and reports the conditions.
func (a *Agent) ensure(ctx context.Context) {
	a.err = a.converge(ctx, a.desired)
	if ctx.Err() != nil {
		return
	}
	var conditions []api.Condition
	add := func(id, text string) {
		c := a.desired.config
		kind, _ := catalogue.Of(c.Alarms, id)
		conditions = append(conditions, api.Condition{
			Kind: id, Entity: "host/" + a.Host, Severity: api.Severity(kind.Severity), Text: c.Hostname + ": " + text,
			Next: "roost host firewall " + c.Hostname,
		})
	}
	if a.err != nil {
		add("firewall-failed", a.err.Error())
	}
	if time.Since(a.altered) < alteredFor {
		add("firewall-altered", "another program changed or removed the firewall's rules")
	}
	a.Reconcile(Topic, conditions)
}

// converge reads the kernel's table, and replaces it unless it has the rules of a policy.
func (a *Agent) converge(ctx context.Context, next policy) error {
	program := next.program()
	unchanged := a.loaded.config != nil && a.loaded.program() == program
	if unchanged && program == removal {
		return nil
	}
	switch now, err := list(ctx, a.Machine, a.loaded); {
	case program == removal && now.rules == "" && a.seen.rules == "": // the image may have no nft
		a.loaded = next
		return nil
	case err != nil || a.seen.rules == "":
	case now.rules != a.seen.rules:
		a.altered = time.Now()
		a.loaded = policy{}
		a.Log.Warn("the firewall's rules were altered; restoring them")
	case unchanged:
		a.loaded = next
		a.seen = now
		return nil
	default:
		a.seen = now
	}
	err := next.load(ctx, a.Machine)
	if err == nil {
		a.loaded = next
		a.earlier += a.seen.dropped()
		a.seen, err = list(ctx, a.Machine, next)
	}
	return err
}

func (a *Agent) status() (s status) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s.Mode = cmp.Or(a.loaded.config, &spec.Config{}).Firewall.EffectiveMode()
	s.Denied = a.earlier + a.seen.dropped()
	if a.err != nil {
		s.Error = a.err.Error()
	}
	s.Query = a.query
	if s.Query != "" && a.loaded.config != nil {
		a.seen.describe(a.loaded, &s.FirewallStatus)
		if s.Mode == spec.FirewallAudit {
			s.Denials = a.loaded.withConnected(s.Denials, readSockets(a.Root))
		}
	}
	return s
}
