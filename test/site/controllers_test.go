package site

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/trust"
)

// run runs a command as an operator types it, and returns what it prints.
func (l *lab) run(verb *cobra.Command, args ...string) (string, error) {
	l.t.Helper()
	file := filepath.Join(l.dir, "context.json")
	context := client.Context{
		Site: "lab", URL: l.file.Controller, Root: l.file.Root,
		Certificate: l.secrets.OperatorCertificate, Key: string(l.secrets.OperatorKey),
	}
	if err := context.Save(file); err != nil {
		l.t.Fatal(err)
	}
	out := &strings.Builder{}
	roost := &cobra.Command{Use: "roost", SilenceErrors: true, SilenceUsage: true}
	roost.PersistentFlags().String("site", file, "")
	roost.AddCommand(verb)
	roost.SetArgs(append([]string{verb.Name()}, args...))
	roost.SetOut(out)
	roost.SetErr(out)
	err := roost.ExecuteContext(l.t.Context())
	return out.String(), err
}

// TestLaterController has an operator make a second controller of a discovered machine, and remove it again.
func TestLaterController(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	first := l.machine(0)
	second := l.machine(1)
	one := l.found(t.Context(), first)
	l.startController(first)
	l.push(filepath.Join(l.dir, "depot"), one)
	installed := make(chan error, 1)
	go func() { installed <- second.discover(t.Context(), l.address) }()
	waiting := l.await(mac(1), func(h *api.Host) bool {
		return h.Phase == api.Discovered && h.Availability == api.Online
	})

	otherKey, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	other, err := trust.EncodeKey(otherKey)
	if err != nil {
		t.Fatal(err)
	}
	keys := map[string][]byte{"root.key": l.secrets.RootKey, "other.key": other}
	for name, text := range keys {
		if err := os.WriteFile(filepath.Join(l.dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	approve := func(file string) error {
		args := []string{"approve", waiting.Name, "--personality", "controller", "--as", "controller-1"}
		if file != "" {
			args = append(args, "--root-key", filepath.Join(l.dir, file))
		}
		_, err := l.run(command.Host(), args...)
		return err
	}
	if err := approve(""); err == nil || !strings.Contains(err.Error(), "add --root-key FILE") {
		t.Errorf("without a key: %v", err)
	}
	if err := approve("other.key"); err == nil || !strings.Contains(err.Error(), "not this site's root key") {
		t.Errorf("with another key: %v", err)
	}
	if err := approve("root.key"); err != nil {
		t.Fatal(err)
	}
	if err := <-installed; err != nil {
		t.Fatal(err)
	}
	if err := second.load(); err != nil {
		t.Fatal(err)
	}
	authority, err := second.identity.OpenAuthority()
	if err != nil || authority.Host() != waiting.ID || !second.identity.Assignment.Later {
		t.Errorf("it has the authority %+v, %v", authority, err)
	}

	if _, err := l.run(command.Host(), "forget", "controller-1"); err != nil {
		t.Error(err)
	}
	if _, err := l.admin.Host(t.Context(), waiting.ID); !api.NotFound.In(err) {
		t.Errorf("after it was forgotten: %v", err)
	}
}
