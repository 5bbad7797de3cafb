package lab

import (
	"os"
	"strings"
	"testing"
)

// twoNetworks checks the carrier of a container's NICs after each change of a cable or a switch.
func twoNetworks(t *testing.T, root Root) {
	l, m := upContainer(t, root, "tswitch")
	if l.SetSwitch(SecondBridge, false) == nil || m.SetNICCable(2, false) == nil {
		t.Error("a missing switch or NIC is accepted")
	}
	m.ExtraBridge = SecondBridge
	m, err := l.Add(m.Spec)
	must(t, err)
	boots := 0
	boot := func(err error) error {
		must(t, err)
		boots++
		look(t, m, boots)
		return nil
	}
	check := func(err error, want string) {
		t.Helper()
		must(t, err)
		got := ""
		for _, nic := range []string{"eth0", "eth1"} {
			b, err := os.ReadFile(m.Path("/sys/class/net/" + nic + "/carrier"))
			must(t, err)
			got += strings.TrimSpace(string(b))
		}
		if got != want {
			t.Errorf("the carriers are %s, want %s", got, want)
		}
	}
	check(boot(m.PowerOn(t.Context())), "11")
	check(m.SetNICCable(1, false), "10")
	check(m.SetNICCable(1, true), "11")
	check(l.SetSwitch(Bridge, false), "01")
	check(boot(m.Reset(t.Context())), "01")
	check(l.SetSwitch(SecondBridge, false), "00")
	check(l.SetSwitch(Bridge, true), "10")
}
