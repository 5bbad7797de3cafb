package site

import (
	"bytes"
	"context"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/command/onhost"
	"roost/appliance/manager/fault"
	"roost/appliance/manager/fault/local"
	"roost/builder/recipe"
	"roost/images/durable"
	"roost/recipes"
)

// away is a site that cannot be reached.
type away struct{}

func (away) SendAlarms(context.Context, api.HostAlarms) error { return context.DeadlineExceeded }
func (away) SendLog(context.Context, api.HostLog) error       { return context.DeadlineExceeded }

// TestVerbsOnHost uses roost as scripts on a host do, while no site can be reached.
func TestVerbsOnHost(t *testing.T) {
	root := t.TempDir()
	if err := os.MkdirAll(filepath.Join(root, "run/roost"), 0o755); err != nil {
		t.Fatal(err)
	}
	disk, err := durable.Open(filepath.Join(root, "state"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	log := slog.New(slog.DiscardHandler)
	faults := fault.NewAgent(away{}, log)
	faults.Reconcile("probe",
		[]api.Condition{{Kind: "disk-failing", Entity: "host/a/disk/x", Severity: api.Major, Text: "disk x says so"}})
	programs := local.New(local.Config{
		Root: root, Host: "a", Name: "worker-0", Disk: disk, Site: away{}, Reconcile: faults.Reconcile,
		Conditions: faults.Conditions,
		Log:        log,
	})
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- programs.Run(ctx) }()
	defer func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	}()
	t.Setenv("ROOST_SOCKET", filepath.Join(root, api.NoticeSocket))
	roost := func(args ...string) string {
		var out bytes.Buffer
		c := onhost.Command()
		c.SetArgs(args)
		c.SetOut(&out)
		if err := c.ExecuteContext(ctx); err != nil {
			out.WriteString(err.Error())
		}
		return out.String()
	}
	for _, step := range []struct {
		args      []string
		want, not string
	}{
		{
			[]string{"alarm", "raise", "backup-failed", "status 3", "--severity", "minor", "--program", "backup"}, "",
			"cannot",
		},
		{[]string{"alarm", "log", "it was moved"}, "", "cannot"},
		{[]string{"alarm", "list"}, "status 3", "nothing"},
		{[]string{"alarm", "list"}, "disk x says so", "nothing"},
		{[]string{"alarm", "raise", "a b", "x"}, `cannot use alarm name "a b"`, ""},
		{[]string{"alarm", "raise", "a"}, "usage: roost alarm raise NAME TEXT", ""},
		{[]string{"alarm", "raise", "a", "x", "--host", "b"}, "cannot use --host or --entity on a host", ""},
		{[]string{"alarm", "clear", "backup-failed", "--program", "backup"}, "", "cannot"},
		{[]string{"alarm", "list", "-o", "json"}, `"disk-failing"`, "backup"},
	} {
		if got := roost(step.args...); !strings.Contains(got, step.want) ||
			step.not != "" && strings.Contains(got, step.not) {
			t.Errorf("roost %q prints %q, want %q", step.args, got, step.want)
		}
	}
}

// TestSocketOfAlarms holds that systemd keeps the socket for programs' reports wherever the daemon runs.
func TestSocketOfAlarms(t *testing.T) {
	names, err := fs.Glob(recipes.FS(), "*.lock")
	if err != nil || len(names) == 0 {
		t.Fatal(names, err)
	}
	for _, name := range names {
		shipped := recipe.Shipped + strings.TrimSuffix(name, ".lock") + ".yaml"
		r, err := recipe.Loader{Shipped: recipes.FS()}.Load(shipped)
		if err != nil {
			t.Fatal(err)
		}
		units := map[string]string{}
		for _, u := range r.Units.Define {
			units[u.Name] = string(u.Content)
		}
		held := strings.Contains(units["roostd.socket"], "\nListenStream="+api.NoticeSocket+"\n")
		if units["roostd.service"] == "" || !held || !slices.Contains(r.Units.Enable, "roostd.socket") {
			t.Errorf("%s has no socket %s; it enables %v", name, api.NoticeSocket, r.Units.Enable)
		}
	}
}
