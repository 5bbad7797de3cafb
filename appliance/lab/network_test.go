package lab

import (
	"os"
	"os/exec"
	"testing"
)

// TestNamespacesStay uses ip-netns for the first time on a computer while a lab is up, which must not cover the lab's
// network.
func TestNamespacesStay(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	if os.Getenv("ROOST_CHILD_FRESH") == "" {
		// In a mount namespace whose /run is empty, as after a start of the computer.
		cmd := exec.Command("unshare", "--mount", "sh", "-ec",
			`mount -t tmpfs none /run; exec "$0" -test.run '^TestNamespacesStay$' -test.v`, os.Args[0])
		cmd.Env = append(os.Environ(), "ROOST_CHILD_FRESH=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	n := network{name: "roost-tfresh"}
	if err := n.up(); err != nil {
		t.Fatal(err)
	}
	for _, verb := range []string{"add", "delete"} {
		if out, err := exec.Command("ip", "netns", verb, "roost-tother").CombinedOutput(); err != nil {
			t.Fatalf("ip netns %s: %v: %s", verb, err, out)
		}
	}
	if err := n.do(func() error { return linkUp(Bridge) }); err != nil {
		t.Error(err)
	}
	if err := n.down(); err != nil {
		t.Error(err)
	}
}
