package fault

import (
	"testing"
	"time"

	"roost/appliance/api"
)

// TestCopiedAndReplacedDisks checks the alarms for a host that runs twice, and for one whose disk is blank.
func TestCopiedAndReplacedDisks(t *testing.T) {
	const mac = "52:54:00:00:00:01"
	networkBoot := func(availability api.State, afterLastSeen time.Duration) func(*Facts, *api.Host) {
		return func(f *Facts, h *api.Host) {
			h.MACs = []string{mac}
			h.Availability = availability
			h.LastSeen = start.Add(-time.Hour)
			h.Restart = &api.Restart{Off: true}
			f.Boots = &BootServer{Host: "a", FromDisk: map[string]time.Time{mac: h.LastSeen.Add(afterLastSeen)}}
		}
	}
	find(t, []factCase{
		{"a disk was copied", func(f *Facts, _ *api.Host) {
			f.Contacts = map[string]Contact{"a": {Expires: start.AddDate(1, 0, 0), Owner: "one", Clone: "another"}}
		}, []string{"major host-cloned host/a: "}},
		{"a disk was replaced", networkBoot(api.Offline, time.Minute),
			[]string{"minor boot-refused machine/" + mac + ": roost host forget worker-0 --keep-disks"}},
		{"a host boots from its disk after trying the network", networkBoot(api.Available, time.Minute), nil},
		{"and is shut down later", networkBoot(api.Offline, -time.Minute), nil},
	})
}
