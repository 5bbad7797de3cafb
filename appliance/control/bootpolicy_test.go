package control

import (
	"fmt"
	"net"
	"testing"

	"roost/appliance/api"
	"roost/images"
	"roost/pxe"
)

func TestRosterBars(t *testing.T) {
	barred := blocklist([]*api.Host{
		{
			Name: "a", Phase: api.InService,
			HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:01", "52:54:00:00:00:02"}},
		},
		{Name: "b", Phase: api.Installed, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:03"}}},
		{Name: "c", Phase: api.Discovered, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:04"}}},
		{Name: "d", Phase: api.Approved, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:05"}}},
		{Name: "e", Phase: api.Installing, HostHardware: api.HostHardware{MACs: []string{"52:54:00:00:00:06"}}},
	})
	for n, want := range map[int]bool{1: true, 2: true, 3: true, 4: false, 5: false, 6: false, 7: false} {
		if _, got := barred[fmt.Sprintf("52:54:00:00:00:0%d", n)]; got != want {
			t.Errorf("machine %d barred %v, want %v", n, got, want)
		}
	}
	unread := &bootPolicy{}
	if v := unread.Assign(t.Context(), pxe.Client{}); v.Refuse == "" {
		t.Error("a roster that has read nothing lets machines boot")
	}
}

func TestGuestsDoNotBoot(t *testing.T) {
	policy := &bootPolicy{loaded: true, cloud: true, current: map[string]images.Digest{"amd64": "sha256:1"}}
	for text, refused := range map[string]bool{"fa:16:52:00:00:01": true, "fa:16:3e:00:00:01": false} {
		mac, _ := net.ParseMAC(text)
		v := policy.Assign(t.Context(), pxe.Client{MAC: mac})
		if v.FromDisk != refused || (v.Release == "") != refused {
			t.Errorf("%s: got %+v", text, v)
		}
	}
}
