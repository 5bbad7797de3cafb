package site

import (
	"path/filepath"
	"testing"

	"roost/images/keys"
)

// TestFleetKeyRotation: a rotation waits for a host that only the hub can reach.
func TestFleetKeyRotation(t *testing.T) {
	m, _ := newFleet(t)
	m.runController(m.machine(0))
	m.run("site join --group shops --heartbeat 20s")
	if err := keys.Init(filepath.Join(m.dir, "signing"), "Test"); err != nil {
		t.Fatal(err)
	}
	m.run("keys rotate start release --keys $/signing", "three phases")
	m.until("keys rotate status --fleet --keys $/signing", "it has not reported its keys")
	m.run("! keys rotate next --fleet --keys $/signing", "wait for the host", "not all hosts are ready")
	m.run("keys rotate next --force --keys $/signing", "phase switch")
	m.run("! keys rotate next --force --keys $/signing", "cannot be undone", "--yes")
}
