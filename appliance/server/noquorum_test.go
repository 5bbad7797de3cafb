package server

import (
	"encoding/json"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/manager/fault"
	"roost/appliance/store"
)

// TestSecondOutage checks that a loss of quorum is not shown as the stored, recovering alarm of the one before.
func TestSecondOutage(t *testing.T) {
	o := newOffice(t)
	now := time.Now()
	faults := fault.New(fault.Config{Store: o.store, Monotonic: func() time.Time { return now }})
	o.server.config.Faults = faults
	first := fault.NewCondition(fault.QuorumLost, "site", nil, "a and b cannot be reached")
	o.update(func(tx *store.Tx) {
		store.Alarms().Put(tx, &api.Alarm{
			Schema: 1, ID: first.AlarmID(), Condition: first, State: api.Active, Raised: now, QuietSince: now,
		})
	})
	second := fault.NewCondition(fault.QuorumLost, "site", nil, "a and c cannot be reached")
	faults.Buffer([]api.Condition{second})
	now = now.Add(time.Minute)

	var list api.List[api.Alarm]
	response := o.call("reader", "GET", "/v1/alarms", "")
	if err := json.Unmarshal(response.Body.Bytes(), &list); err != nil || len(list.Items) != 1 ||
		list.Items[0].Text != second.Text || !list.Items[0].QuietSince.IsZero() {
		t.Errorf("the alarms are %s: %v", response.Body, err)
	}
	if !o.sees("/v1/alarms/quorum-lost", second.Text) {
		t.Error("the alarm's page shows the first outage")
	}
}

// TestUnreachableSinceWithoutQuorum checks the times of a recorded loss, of one that broke the quorum, and of no loss.
func TestUnreachableSinceWithoutQuorum(t *testing.T) {
	now := time.Now().UTC().Truncate(time.Second)
	recorded := now.Add(-time.Hour)
	heartbeat := now.Add(-time.Minute)
	members := []api.Member{{Host: "a", UnreachableSince: now}, {Host: "b", UnreachableSince: now}, {Host: "c"}}
	newOffice(t).update(func(tx *store.Tx) {
		for host, since := range map[string]time.Time{"a": recorded, "b": {}, "c": {}} {
			store.Hosts().Put(tx, &api.Host{ID: host, Name: host, HostStatus: api.HostStatus{LastSeen: heartbeat}})
			store.Votes().PutAs(tx, host, &api.Member{Host: host, Name: host, UnreachableSince: since})
		}
		nameMembers(tx, members)
	})
	for i, want := range []time.Time{recorded, heartbeat, {}} {
		if got := members[i].UnreachableSince; !got.Equal(want) {
			t.Errorf("%s is unreachable since %v, want %v", members[i].Name, got, want)
		}
	}
}
