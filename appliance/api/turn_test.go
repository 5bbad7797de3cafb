package api

import "testing"

func TestDataRisk(t *testing.T) {
	const turn = "hosts with Ceph restart one at a time, and b "
	blocked := &RestartImpact{Blockers: []string{"too few copies"}}
	for _, test := range []struct {
		change func(a, b *Host)
		want   string
	}{
		{func(a, b *Host) {}, ""},
		{func(a, b *Host) { b.Restart = &Restart{} }, turn + "is restarting"},
		{func(a, b *Host) {
			b.Restart = &Restart{}
			a.Components = nil
		}, ""},
		{func(a, b *Host) {
			b.Restart = &Restart{}
			b.Components = nil
		}, ""},
		{func(a, b *Host) { b.Restart = &Restart{Off: true} }, turn + "is shutting down"},
		{func(a, b *Host) {
			b.Restart = &Restart{Off: true}
			b.Availability = Offline
		}, ""},
		{func(a, b *Host) { b.Software.Rollback = "1" }, turn + "is rolling back"},
		{func(a, b *Host) { b.Software.Wanted = &Release{} }, turn + "is being updated"},
		{func(a, b *Host) {
			b.Components = nil
			b.Findings = []Finding{{Kind: GateFinding, Name: "ceph"}}
		},
			turn + "is starting Ceph"},
		{func(a, b *Host) {
			a.Components[0].State = Starting
			b.Components[0].State = Starting
		}, ""},
		{func(a, b *Host) { a.Stop = blocked }, ""},
		{func(a, b *Host) {
			a.Stop = blocked
			b.Availability = Offline
		},
			"too few copies, and Ceph has failed or is offline on b"},
	} {
		var hosts []*Host
		for _, name := range []string{"a", "b"} {
			ceph := []Component{{Name: "ceph", State: Ready}}
			hosts = append(hosts, &Host{ID: name, Name: name, Phase: InService, Components: ceph})
		}
		test.change(hosts[0], hosts[1])
		if got := hosts[0].DataRisk(hosts); got != test.want {
			t.Errorf("got %q, want %q", got, test.want)
		}
	}
}
