package site

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/command"
)

// TestOutputFiles gives the verbs that write a file the path of the root key, and other wrong names.
func TestOutputFiles(t *testing.T) {
	l := newLab(t)
	other := newLab(t)
	for _, site := range []*lab{l, other} {
		m := site.machine(0)
		site.found(t.Context(), m)
		site.startController(m)
	}
	t.Chdir(t.TempDir())
	if err := os.WriteFile("root.key", l.secrets.RootKey, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := other.run(command.Site(), "backup", "other.backup"); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		verb       *cobra.Command
		args, want string
	}{
		{command.Site(), "backup root.key", "root.key exists, and is not an intact backup of site lab"},
		{command.Site(), "backup other.backup", "other.backup exists, and is not an intact backup of site lab"},
		{command.Site(), "backup .", "is not a regular file"},
		{command.Site(), "backup list", `has no verb "list"; to write to a path of that name, use ./list`},
		{command.Support(), "root.key", "root.key exists, and is not a support bundle"},
		{command.Support(), "status", `has no verb "status"`},
		{command.Console(), "--root-certificate root.key", "root.key exists, and is not a single certificate"},
		{command.Kubernetes(), "kubeconfig show", `has no verb "show"`},
	} {
		_, err := l.run(test.verb, strings.Fields(test.args)...)
		if err == nil || !strings.Contains(err.Error(), test.want) {
			t.Errorf("%s %s: got %v, want %q", test.verb.Name(), test.args, err, test.want)
		}
	}
	if key, err := os.ReadFile("root.key"); err != nil || !bytes.Equal(key, l.secrets.RootKey) {
		t.Errorf("the root key has changed: %v", err)
	}
	if names, err := filepath.Glob("*"); err != nil || len(names) != 2 {
		t.Errorf("the directory has %v: %v", names, err)
	}
	out, err := l.run(command.Site(), "status")
	if err != nil || !strings.Contains(out, "none; run roost backup setup") {
		t.Errorf("a refused backup counts as one: %v\n%s", err, out)
	}

	for range 2 { // the second replaces the first
		if _, err := l.run(command.Site(), "backup", "./list"); err != nil {
			t.Error(err)
		}
		if _, err := l.run(command.Support(), "bundle"); err != nil {
			t.Error(err)
		}
	}
}

// TestRestoreAsks checks that a restore lists an admin whom it would remove, and changes nothing without --yes.
func TestRestoreAsks(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	file := filepath.Join(l.dir, "lab.backup")
	l.found(t.Context(), m)
	l.startController(m)
	if _, err := l.run(command.Site(), "backup", file); err != nil {
		t.Fatal(err)
	}
	bob, _ := l.operator("bob", "admin")
	out, err := l.run(command.Site(), "restore", file)
	says(t, err, "nothing was changed", "--yes")
	if !strings.Contains(out, "operator bob: removed (added after the backup)") {
		t.Errorf("the plan is missing:\n%s", out)
	}
	if status, err := bob.Status(t.Context()); err != nil || status.Restored != nil {
		t.Errorf("the site was restored: %+v, %v", status, err)
	}
}
