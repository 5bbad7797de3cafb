package command

import (
	"context"
	"path/filepath"
	"testing"
	"time"

	"roost/appliance/hub/database/databasetest"
	"roost/appliance/hub/hubtest"
	"roost/appliance/linux/linuxtest"
	"roost/images/sleep"
)

// TestServe: the verb serves the fleet's admin, and ends without an error when it is interrupted.
func TestServe(t *testing.T) {
	t.Setenv("ROOST_HUB_DATABASE", "")
	testServe(t, "--keepalive", "0", "--trusted-proxy", "192.0.2.0/24")
	testServe(t, "--standby", "--database", databasetest.PostgreSQL(t))
}

func testServe(t *testing.T, flags ...string) {
	dir := filepath.Join(t.TempDir(), "hub")
	address := linuxtest.Port(t)
	fleet, err := hubtest.New(dir, "https://"+address)
	if err != nil {
		t.Fatal(err)
	}
	c := serveCommand()
	c.SetArgs(append(flags, dir, "--listen", address))
	c.SetErr(t.Output())
	ctx, interrupt := context.WithTimeout(t.Context(), 2*time.Minute)
	defer interrupt()
	ended := make(chan error, 1)
	go func() { ended <- c.ExecuteContext(ctx); interrupt() }()
	admin, err := fleet.Connect(ctx, fleet.Admin)
	for err != nil && sleep.For(ctx, 20*time.Millisecond) { // until it listens
		admin, err = fleet.Connect(ctx, fleet.Admin)
	}
	if err != nil {
		t.Fatal(err, <-ended)
	}
	defer admin.Close()
	interrupt()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
