package api

import (
	"strings"
	"testing"
	"time"
)

// TestQuorumRisk interrupts the witness w of a site with the controllers a and b.
func TestQuorumRisk(t *testing.T) {
	silent := time.Unix(1, 0)
	for name, test := range map[string]struct {
		change func(b *Host, votes []*Member)
		want   string
	}{
		"healthy":      {func(*Host, []*Member) {}, ""},
		"offline":      {func(b *Host, _ []*Member) { b.Availability = Offline }, "would be left (b is offline)"},
		"silent store": {func(_ *Host, v []*Member) { v[1].UnreachableSince = silent }, "b has an unreachable store"},
		"restart":      {func(b *Host, _ []*Member) { b.Restart = &Restart{} }, "b is restarting"},
		"shutdown":     {func(b *Host, _ []*Member) { b.Restart = &Restart{Off: true} }, "b is shut down"},
		"rollback":     {func(b *Host, _ []*Member) { b.Software.Rollback = "1" }, "b is rolling back"},
		"trial":        {func(b *Host, _ []*Member) { b.Software.Trial = true }, "b is being updated"},
		"two voters":   {func(_ *Host, v []*Member) { v[1].State = Learner }, "1 of 2 voters"},
		"only voter": {func(_ *Host, v []*Member) {
			v[0].State = Learner
			v[1].State = Learner
		}, ""},
		"no vote": {func(b *Host, v []*Member) {
			b.Availability = Offline
			v[2].State = Learner
		}, ""},
		"down already": {func(b *Host, v []*Member) {
			b.Restart = &Restart{}
			v[2].UnreachableSince = silent
		}, ""},
	} {
		var hosts []*Host
		var votes []*Member
		for _, id := range []string{"a", "b", "w"} {
			hosts = append(hosts, &Host{ID: id, Name: id})
			votes = append(votes, &Member{Host: id, State: Voter})
		}
		test.change(hosts[1], votes)
		if got := hosts[2].QuorumRisk(hosts, votes); !strings.Contains(got, test.want) || test.want == "" && got != "" {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
