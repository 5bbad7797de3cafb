package notify

import (
	"io/fs"
	"slices"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// files is a directory in memory.
type files map[string][]byte

func (f files) Write(name string, data []byte) error { f[name] = data; return nil }

func (f files) Read(name string) ([]byte, error) {
	if f[name] == nil {
		return nil, fs.ErrNotExist
	}
	return f[name], nil
}

// outage lets time go by on a controller that is not the active one, with or without quorum.
func (r *rig) outage(o *Outage, lost bool, d time.Duration) {
	r.t.Helper()
	var wrong []api.Condition
	if lost {
		wrong = append(wrong, fault.NewCondition(fault.QuorumLost, "site", nil, "c2 and c3 cannot be reached"))
	}
	for end := r.clock.Add(d); r.clock.Before(end); r.clock = r.clock.Add(5 * time.Second) {
		r.faults.Buffer(wrong)
		if err := o.Ensure(r.t.Context(), r.faults.Outage(r.clock.Add(r.skew))); err != nil {
			r.t.Fatal(err)
		}
	}
}

// TestOutage: a controller without quorum reports that and its end, across a restart, and nothing else: neither its
// copy of other alarms, nor heartbeats. A flapping link sends one more message.
func TestOutage(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	dog := newInbox(t, "")
	dir := files{}
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.URL, Heartbeat: true})
	r.add("dog", api.Receiver{Type: api.Heartbeat, URL: dog.URL})
	r.wrong(stopped)
	o := r.messages.Outage("c1", dir)
	want := func(when string, want ...string) {
		t.Helper()
		if got, _ := in.take(t); !slices.Equal(got, want) || dog.beats > 0 {
			t.Errorf("%s the receiver gets %q, want %q; %d heartbeats", when, got, want, dog.beats)
		}
	}
	r.outage(o, true, 10*time.Second)
	r.outage(o, false, 2*time.Hour)
	want("after a short loss")
	in.refuse(true)
	r.outage(o, true, time.Minute)
	in.refuse(false)
	r.outage(o, true, 40*time.Minute)
	a := in.messages[0].Alarm
	if a.Kind != fault.QuorumLost || a.Text != "as seen from c1: c2 and c3 cannot be reached" {
		t.Errorf("the alarm is %+v", a)
	}
	want("without quorum", raised, reminder)
	o = r.messages.Outage("c1", dir)
	r.outage(o, false, time.Minute)
	want("after a restart with quorum", cleared)
	for range 10 {
		r.outage(o, true, time.Minute)
		r.outage(o, false, time.Minute)
	}
	want("while the link flaps", raised)
	r.outage(o, false, 20*time.Minute)
	want("after that", cleared)
}

// TestOutageOnce: the controller that becomes active stores the alarm, and does not send it a second time.
func TestOutageOnce(t *testing.T) {
	r := newRig(t)
	in := newService(t, nil)
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.url})
	r.update(func(tx *store.Tx) {
		tx.Reconcile("test", "site", []api.Condition{fault.NewCondition(fault.QuorumLost, "site", nil, "lost")})
	})
	r.after(5*time.Minute, time.Minute)
	if in.requests > 0 || len(r.alarms()) != 1 {
		t.Errorf("the receiver gets %q, alarms are %q", in.bodies, r.alarms())
	}
}

// TestOutageByRestart: a restart that Roost makes wakes nobody, unless the controller stays away.
func TestOutageByRestart(t *testing.T) {
	r := newRig(t)
	in := newService(t, nil)
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.url})
	r.update(func(tx *store.Tx) {
		store.Hosts().Put(tx, &api.Host{
			ID: "c2", Personality: "controller",
			HostStatus: api.HostStatus{Restart: &api.Restart{ID: "1"}},
		})
	})
	o := r.messages.Outage("c1", nil)
	r.outage(o, true, 9*time.Minute)
	if in.requests != 0 {
		t.Errorf("during the restart the receiver gets %q", in.bodies)
	}
	r.outage(o, true, 2*time.Minute)
	if in.requests != 1 {
		t.Errorf("the controller stays away, and the receiver gets %q", in.bodies)
	}
}

// TestOutageAtStart: a site that boots wakes nobody, a controller that stays alone does. A further restart neither ends
// the alarm nor raises it again.
func TestOutageAtStart(t *testing.T) {
	r := newRig(t)
	in := newInbox(t, "")
	dir := files{}
	r.add("in", api.Receiver{Type: api.Webhook, URL: in.URL})
	run := func(starting, lost bool, d time.Duration, want ...string) {
		t.Helper()
		o := r.messages.Outage("c1", dir)
		o.Starting = starting
		r.outage(o, lost, d)
		if got, _ := in.take(t); !slices.Equal(got, want) {
			t.Errorf("the receiver gets %q, want %q", got, want)
		}
	}
	run(true, true, 9*time.Minute)
	run(false, false, time.Hour)
	run(true, true, 11*time.Minute, raised)
	run(true, false, time.Minute) // the alarm's own delay
	run(true, true, 11*time.Minute)
	run(false, false, time.Minute, cleared)
}
