package command

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/hub/database/databasetest"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
)

// TestMove moves a hub from SQLite to PostgreSQL. Only a restore changes the engine, and the stale file is refused.
func TestMove(t *testing.T) {
	postgres := databasetest.PostgreSQL(t)
	t.Chdir(t.TempDir())
	t.Setenv("ROOST_HUB_DATABASE", "")
	fleet, err := hubtest.New("hub", "https://127.0.0.1:1")
	if err != nil {
		t.Fatal(err)
	}
	key, err := trust.EncodeKey(fleet.Key)
	if err == nil {
		err = os.WriteFile("fleet.key", key, 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	const serve, restore = "serve hub --listen 127.0.0.1:0", "restore hub file --fleet-key fleet.key"
	flag := " --database " + postgres
	for _, step := range []struct{ line, want string }{
		{serve, "is serving"},
		{serve + flag, "use roost hub backup and roost hub restore"},
		{"backup hub file" + flag, "omit --database"},
		{"backup hub file", ""},
		{restore + flag, "roost hub serve hub --database '" + postgres + "'"},
		{serve, "its data is in PostgreSQL, not in SQLite: set --database"},
		{"backup hub second", "set --database"},
		{serve + flag, "is serving"},
		{serve + " --standby", "cannot run a standby with SQLite"},
		{serve + flag + " --standby", "is a standby"},
		{serve + flag + " --keepalive 1ms", "want 0, or at least 1s"},
		{serve + flag + " --trusted-proxy proxy.example", "want an address"},
		{"backup hub second" + flag, ""},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		root := &cobra.Command{Use: "hub", SilenceUsage: true}
		out := &interrupter{interrupt: interrupt}
		root.AddCommand(Verbs()...)
		root.SetOut(out)
		root.SetErr(out)
		root.SetArgs(strings.Fields(step.line))
		err := root.ExecuteContext(ctx)
		interrupt()
		if !strings.Contains(out.String(), step.want) || step.want == "" && err != nil {
			t.Fatalf("%s: got %v and %q, want %q", step.line, err, out, step.want)
		}
	}
}

// interrupter records the output of a verb, and interrupts the verb at its first line.
type interrupter struct {
	strings.Builder
	interrupt func()
}

func (w *interrupter) Write(p []byte) (int, error) {
	w.interrupt()
	return w.Builder.Write(p)
}
