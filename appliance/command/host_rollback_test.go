package command

import (
	"testing"

	"roost/appliance/api"
)

// TestRolledBack: the wait for a rollback ends when the other release runs, and when it never will.
func TestRolledBack(t *testing.T) {
	one := &api.Release{Name: "edge", Version: "1"}
	two := &api.Release{Name: "edge", Version: "2"}
	before := &api.Host{
		Software:   api.Software{Running: two, Fallback: one},
		HostStatus: api.HostStatus{BootID: "a", Availability: api.Available},
	}
	for _, test := range []struct {
		name string
		now  api.Host
		want string // how it ends; empty: it has returned
	}{
		{
			"not begun",
			api.Host{
				Software: api.Software{
					Running: two,
					Target:  api.Target{Rollback: "7"},
				},
				HostStatus: api.HostStatus{BootID: "a", Availability: api.Available},
			},
			"not yet",
		},
		{"refused", api.Host{
			Software:   api.Software{Running: two, Phase: "refused", Error: "no room"},
			HostStatus: api.HostStatus{BootID: "a", Availability: api.Available},
		},
			"host  rejected the rollback: no room"},
		{"starts", api.Host{
			Software:   api.Software{Running: one},
			HostStatus: api.HostStatus{BootID: "b", Availability: api.Failed},
		}, "not yet"},
		{
			"gathers",
			api.Host{
				Software:   api.Software{Running: one, Phase: "returned"},
				HostStatus: api.HostStatus{BootID: "b", Availability: api.Available},
			},
			"not yet",
		},
		{
			"there",
			api.Host{
				Software:   api.Software{Running: one, Phase: "rolled-back"},
				HostStatus: api.HostStatus{BootID: "b", Availability: api.Available},
			}, "",
		},
		{"not there", api.Host{
			Software:   api.Software{Running: two},
			HostStatus: api.HostStatus{BootID: "b", Availability: api.Available},
		},
			"host  restarted, but runs edge 2; for details, run roost host show "},
	} {
		got := "not yet"
		if progress := rolledBack(before, &test.now); progress.Failure != nil {
			got = progress.Failure.Error()
		} else if progress.Done {
			got = ""
		}
		if got != test.want {
			t.Errorf("%s: got %q, want %q", test.name, got, test.want)
		}
	}
}
