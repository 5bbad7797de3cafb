package probe

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/spec"
)

// nic returns the files of a network interface with hardware behind it.
func nic(name, mac, carrier string, more map[string]string) map[string]string {
	files := map[string]string{}
	for file, text := range map[string]string{
		"type": "1", "address": mac, "carrier": carrier, "speed": "1000", "carrier_down_count": "1",
		"device/vendor":         "0x8086",
		"statistics/rx_packets": "1000",
	} {
		files["sys/class/net/"+name+"/"+file] = text + "\n"
	}
	for file, text := range more {
		files["sys/class/net/"+name+"/"+file] = text + "\n"
	}
	return files
}

func TestLinks(t *testing.T) {
	h := newHost(t, nic("eno1", "52:54:00:00:00:01", "1", nil))
	h.set(nic("eno2", "52:54:00:00:00:02", "0", nil))
	h.set(nic("enp9s0f0v1", "52:54:00:00:00:03", "0", map[string]string{"device/physfn": "x"}))
	h.set(map[string]string{
		"sys/class/net/veth1/type": "1", "sys/class/net/veth1/address": "52:54:00:00:00:02",
		"sys/class/net/veth1/carrier": "0",
		"sys/class/net/lo/type":       "772", "proc/net/route": routesOn("eno1"),
	})
	l := &linkProbe{probes: h.Probes}
	h.want("a free socket", h.after(0, l.check))
	h.set(map[string]string{"sys/class/net/eno1/carrier": "0", "proc/net/route": routesOn()})
	h.want("the only cable is out", h.after(time.Minute, l.check),
		"critical link-down link/eno1: worker-0: eno1 (52:54:00:00:00:01) has no carrier")
	h.set(map[string]string{"sys/class/net/eno1/carrier": "1"})
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01"}, {MAC: "52:54:00:00:00:02"}}
	h.want("a second one is configured", h.after(time.Minute, l.check),
		"major link-down link/eno2: worker-0: eno2 (52:54:00:00:00:02) has no carrier")
	h.set(map[string]string{"sys/class/net/eno2/carrier": "1", "sys/class/net/eno2/speed": "-1"})
	h.want("all is well", h.after(time.Minute, l.check))
}

func TestLinkUnstable(t *testing.T) {
	h := newHost(t, nic("eno1", "52:54:00:00:00:01", "1", nil))
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01"}}
	l := &linkProbe{probes: h.Probes}
	h.want("once at boot", h.after(0, l.check))
	losses := func(n int) { h.set(map[string]string{"sys/class/net/eno1/carrier_down_count": fmt.Sprint(n)}) }
	losses(5)
	h.want("four times", h.after(time.Minute, l.check))
	losses(6)
	h.want("five times", h.after(time.Minute, l.check),
		"minor link-unstable link/eno1: worker-0: eno1 lost carrier at least 5 times within 10 minutes")
	h.want("quiet", h.after(10*time.Minute, l.check))
	losses(8)
	h.want("now and then", h.after(time.Hour, l.check))
}

func TestLinkSlow(t *testing.T) {
	h := newHost(t, nic("eno1", "52:54:00:00:00:01", "1", nil))
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01"}}
	l := &linkProbe{probes: h.Probes}
	h.want("as ever", h.after(0, l.check))
	h.set(map[string]string{"sys/class/net/eno1/speed": "100"})
	slow := "warning link-slow link/eno1: worker-0: eno1 runs at 100 Mbit/s, down from 1000"
	h.want("slower", h.after(24*time.Hour, l.check), slow)
	h.want("still slower", h.after(5*24*time.Hour, l.check), slow)
	h.want("for a week", h.after(3*24*time.Hour, l.check))
}

func TestLinkErrors(t *testing.T) {
	h := newHost(t, nic("eno1", "52:54:00:00:00:01", "1", nil))
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01"}}
	l := &linkProbe{probes: h.Probes}
	receive := func(packets, damaged int) {
		h.set(map[string]string{
			"sys/class/net/eno1/statistics/rx_packets":    fmt.Sprint(packets),
			"sys/class/net/eno1/statistics/rx_crc_errors": fmt.Sprint(damaged),
		})
	}
	h.want("at first", h.after(0, l.check))
	receive(2000, 3)
	h.want("too few packets to tell", h.after(time.Minute, l.check))
	receive(41_000, 20)
	bad := "minor link-errors link/eno1: worker-0: about 5 of 10,000 packets received on eno1 have errors"
	h.want("a bad cable", h.after(time.Minute, l.check), bad)
	receive(41_100, 20)
	h.want("a quiet minute", h.after(time.Minute, l.check), bad)
	receive(99_000, 20)
	h.want("a new cable", h.after(time.Minute, l.check))
	receive(0, 0)
	h.want("the driver began anew", h.after(time.Minute, l.check))
}

// TestContainerLinks: the interfaces of a container have no hardware behind them.
func TestContainerLinks(t *testing.T) {
	files := nic("host0", "52:54:00:00:00:01", "0", nil)
	maps.DeleteFunc(files, func(name, _ string) bool { return name == "sys/class/net/host0/device/vendor" })
	h := newHost(t, files)
	h.config.Interfaces = []spec.Interface{{MAC: "52:54:00:00:00:01"}}
	l := &linkProbe{probes: h.Probes}
	h.want("on a machine", h.after(0, l.check))
	h.Contained = true
	h.want("in a container", h.after(0, l.check),
		"critical link-down link/host0: worker-0: host0 (52:54:00:00:00:01) has no carrier")
}

// TestPodLinks: nothing stays of the interfaces of pods that are gone.
func TestPodLinks(t *testing.T) {
	h := newHost(t, nic("host0", "52:54:00:00:00:01", "1", nil))
	h.Contained = true
	l := &linkProbe{probes: h.Probes}
	var size int
	for n := range 10 {
		pod := fmt.Sprintf("cali%d", n)
		h.set(nic(pod, fmt.Sprintf("ee:ee:ee:ee:ee:%02x", n), "1", nil))
		h.set(map[string]string{"proc/net/route": routesOn("host0", pod)})
		h.want("a pod runs", h.after(time.Minute, l.check))
		if err := os.RemoveAll(filepath.Join(h.Root, "sys/class/net", pod)); err != nil {
			t.Fatal(err)
		}
		h.want("a pod is gone", h.after(time.Minute, l.check))
		if now := len(h.past.Counts) + len(h.past.Values) + len(l.traffic); n == 0 {
			size = now
		} else if now != size {
			t.Fatalf("after %d pods %d values are remembered, after one %d", n+1, now, size)
		}
	}
}

// TestSharedMAC checks interfaces with one MAC address: each has its own counters, and unused ones raise no alarm.
func TestSharedMAC(t *testing.T) {
	const mac = "52:54:00:00:00:01"
	h := newHost(t, nic("eth0", mac, "1", map[string]string{"carrier_down_count": "0"}))
	h.set(nic("enP1s1", mac, "0", nil)) // the virtual function of Azure's accelerated networking
	h.set(nic("lan1", mac, "1", map[string]string{"carrier_down_count": "3", "speed": "100"}))
	h.set(nic("lan2", mac, "0", nil))
	h.set(map[string]string{
		"sys/class/net/enP1s1/master": "-> ../eth0",
		"proc/net/route":              routesOn("eth0", "enP1s1", "lan1"),
	})
	h.config.Interfaces = []spec.Interface{{MAC: mac}}
	l := &linkProbe{probes: h.Probes}
	for range 6 {
		h.want("constant counters", h.after(time.Minute, l.check))
	}
	h.set(map[string]string{"sys/class/net/lan1/carrier_down_count": "8"})
	h.want("one interface flaps", h.after(time.Minute, l.check),
		"minor link-unstable link/lan1: worker-0: lan1 lost carrier at least 5 times within 10 minutes")
}
