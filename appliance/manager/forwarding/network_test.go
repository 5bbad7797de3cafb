package forwarding

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"testing"

	"github.com/vishvananda/netns"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// shell runs a script in the namespace of the calling thread.
func shell(t *testing.T, script string) {
	t.Helper()
	if out, err := exec.Command("sh", "-ec", script).CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
}

// enterLAN moves the test's goroutine into the namespace of a controller, at 10.77.0.2 and fd00:77::2 on a bridge. It
// returns the MAC addresses of further machines, whose addresses end in 10, 11 and so on, and which serve port 22.
func enterLAN(t *testing.T, names ...string) map[string]net.HardwareAddr {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	runtime.LockOSThread() // for good: the thread ends with this test
	controller := must(netns.New())
	t.Cleanup(func() { controller.Close() })
	const configure = "ip address add 10.77.0.%[2]d/24 dev %[1]s; ip address add fd00:77::%[2]d/64 dev %[1]s nodad; " +
		"ip link set %[1]s up; ip link set lo up"
	shell(t, "ip link add br-lan address 02:00:00:00:00:02 type bridge mcast_snooping 0; "+
		fmt.Sprintf(configure, "br-lan", 2))
	machines := map[string]net.HardwareAddr{}
	for i, name := range names {
		mac := net.HardwareAddr{0xfa, 0x16, 0x3e, 0, 0, byte(10 + i)}
		machines[name] = mac
		own := must(netns.New())
		t.Cleanup(func() { own.Close() })
		shell(t, fmt.Sprintf("ip link add eth0 address %s type veth peer name %s netns /proc/%d/fd/%d; ",
			mac, name, os.Getpid(), controller)+fmt.Sprintf(configure, "eth0", 10+i))
		serve(t, ":22", name)
		if err := netns.Set(controller); err != nil {
			t.Fatal(err)
		}
		shell(t, "ip link set "+name+" master br-lan up")
	}
	return machines
}

// serve listens in the namespace of the calling thread, and sends a name to each client.
func serve(t *testing.T, address, name string) {
	listener := must(net.Listen("tcp", address))
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				io.WriteString(conn, name)
			}()
		}
	}()
}
