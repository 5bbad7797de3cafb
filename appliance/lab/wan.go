package lab

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"

	"roost/appliance/lab/uplink"
	"roost/images/subprocess"
)

// The subnet behind a [WAN]. A machine on [Bridge] is there if it has such an address.
const (
	RemoteSubnet  = "10.79.0.0/24"
	RemoteGateway = "10.79.0.1"
)

// WAN is a routed link between [Subnet] and [RemoteSubnet]. It exists as long as this process.
type WAN struct {
	device *os.File
	line   atomic.Pointer[uplink.Line]
	done   chan struct{}
}

// AddWAN makes the lab the router of [RemoteSubnet]. All packets from and to that pass through a TUN device, which
// returns them to the router after their delay. The line is perfect at first.
func (l *Lab) AddWAN() (*WAN, error) {
	device, err := l.network.tun("wan", "10.79.1.1", "10.79.1.2")
	if err != nil {
		return nil, err
	}
	if err := l.Do(routeThroughWAN); err != nil {
		device.Close()
		return nil, fmt.Errorf("cannot route %s: %v", RemoteSubnet, err)
	}
	w := &WAN{device: device, done: make(chan struct{})}
	w.Set(uplink.Line{})
	go func() {
		defer close(w.done)
		_ = uplink.Relay(device, device, func() uplink.Line { return *w.line.Load() }) // until it is closed
	}()
	return w, nil
}

func routeThroughWAN() error {
	for name, value := range map[string]string{
		"ip_forward": "1", "conf/all/rp_filter": "0", "conf/wan/rp_filter": "0", "conf/wan/accept_local": "1",
	} {
		if err := os.WriteFile("/proc/sys/net/ipv4/"+name, []byte(value), 0); err != nil {
			return err
		}
	}
	cmd := exec.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(strings.Join([]string{
		"address add " + RemoteGateway + "/24 dev " + Bridge,
		"route add default dev wan src " + Gateway + " table 79",
		"rule add priority 100 iif wan lookup main",
		"rule add priority 101 iif wan unreachable",
		"rule add priority 102 to " + RemoteSubnet + " lookup 79",
		"rule add priority 103 from " + RemoteSubnet + " lookup 79",
	}, "\n") + "\n")
	return subprocess.Run(cmd)
}

// Set changes the quality of the line. A loss of 100 % is an outage.
func (w *WAN) Set(line uplink.Line) { w.line.Store(&line) }

// Close removes the link.
func (w *WAN) Close() error {
	err := w.device.Close()
	<-w.done
	return err
}
