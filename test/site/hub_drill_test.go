package site

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/control"
	"roost/appliance/control/seed"
	"roost/appliance/linux"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/spec"
	"roost/appliance/trust"
)

// restoreCopy restores a backup on a spare machine, which then serves at the site's address.
func (m *member) restoreCopy(n int, backup string, drill bool) {
	m.t.Helper()
	rootKey, err := trust.ParseKey(m.secrets.RootKey)
	if err != nil {
		m.t.Fatal(err)
	}
	m.file.First.MAC = mac(n)
	spare := m.machine(n)
	address := linuxtest.Port(m.t)
	root := m.t.TempDir()
	site := *m.file
	site.Operators = nil // as with a recovery kit; those of the backup return
	boots, err := seed.Open(m.ctx, seed.Config{
		Site: &site, RootKey: rootKey, Dir: filepath.Join(m.dir, "seed"), Depot: filepath.Join(m.dir, "depot"),
		Release: m.controller.identity.Assignment.Release, Address: address, Restore: backup, TakeOver: !drill,
		Log: m.log,
	})
	if err != nil {
		m.t.Fatal(err)
	}
	stop := m.serve(boots, address)
	spare.writes = func(
		ctx context.Context, key *trust.Key, a *api.Assignment, site *client.Client, progress func(int64, int64),
	) (string, error) {
		path, content, err := spare.installer(root).Backup(ctx, a, site)
		path = filepath.Join(root, path)
		if err != nil {
			return "", err
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			return "", err
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			return "", err
		}
		return spare.install(ctx, key, a, site, progress)
	}
	err = spare.discover(m.ctx, address)
	stop()
	if errors.Join(err, spare.load()) != nil {
		m.t.Fatalf("cannot install the spare: %v", err)
	}
	u := control.NewUnit(root, m.log)
	u.Identity = spare.identity
	u.Boot = &linux.Boot{RootHash: "new"}
	c, err := u.Open(m.ctx)
	if err != nil {
		m.t.Fatal(err)
	}
	m.stop = m.serve(c, m.address)
}

// TestHubDrill restores the hub's backup of a site as a drill, and to take over. The site is stopped while a copy runs,
// because they share an address here.
func TestHubDrill(t *testing.T) {
	m, _ := newFleet(t)
	noc := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(noc.Close)
	m.allow = func(netip.Addr) error { return nil }
	m.startSite()
	m.changeSite(func(c *spec.SiteConfig) { c.Backup = &spec.BackupTarget{Directory: "/var/lib/roost/control/nas"} })
	receiver := api.Receiver{Name: "noc", Type: "heartbeat", URL: noc.URL}
	if _, err := m.admin.SetReceiver(m.ctx, receiver); err != nil {
		t.Fatal(err)
	}
	m.run("site join --group shops", "connected")
	m.until("fleet backups lab -o json", `"created"`)
	m.run("fleet backups lab --file $/lab.backup")
	backup := filepath.Join(m.dir, "lab.backup")
	m.refusesRestore(backup)
	m.withSudo(func() { m.refusesRestore(backup) })

	m.stop()
	m.restoreCopy(1, backup, true)
	m.run("! site membership", "not in a fleet")
	m.omits("site config", "/nas")
	m.omits("operator list", "fleet:")
	if receivers, err := m.admin.Receivers(m.ctx); err != nil || len(receivers) > 0 {
		t.Errorf("the copy has the receivers %v: %v", receivers, err)
	}

	m.stop()
	m.restoreCopy(2, backup, false) // it dials, so the backup is from after the join
	retired := string(trust.Fingerprint(m.controller.identity.Authority.Public()))
	for _, remedy := range []string{"fleet readmit lab --yes", "site join"} {
		m.until("fleet show lab -o json", retired)
		m.stop()
		m.startController(m.controller)
		m.until("site membership", "roost fleet readmit lab") // with the context that has seen the drill
		m.run(remedy)
		m.until("host list --site hub:lab", "controller-0")
		if remedy != "site join" {
			m.stop()
			m.restoreCopy(3, backup, false)
		}
	}
}

// withSudo calls f in the environment that sudo gives a command of the user.
func (m *member) withSudo(f func()) {
	home := m.t.TempDir()
	config := os.Getenv("XDG_CONFIG_HOME")
	if err := os.Symlink(config, filepath.Join(home, ".config")); err != nil {
		m.t.Fatal(err)
	}
	m.t.Setenv("SUDO_USER", "ann")
	m.t.Setenv("SUDO_HOME", home)
	m.t.Setenv("HOME", m.t.TempDir())
	m.t.Setenv("XDG_CONFIG_HOME", "")
	defer m.t.Setenv("XDG_CONFIG_HOME", config)
	f()
}

// refusesRestore runs the seed's command while the site has its link.
func (m *member) refusesRestore(backup string) {
	text, err := json.Marshal(m.file)
	if err != nil {
		m.t.Fatal(err)
	}
	m.write("site/site.yaml", string(text))
	m.write("site/root.key", string(m.secrets.RootKey))
	serve := command.PXE(nil)
	serve.SetOut(io.Discard)
	serve.SetErr(io.Discard)
	serve.SetArgs([]string{
		"serve", "--seed", filepath.Join(m.dir, "site/site.yaml"), "--restore", backup, "-i", "lo=off",
		"--depot", filepath.Join(m.dir, "depot"), "--old-host-is-off",
	})
	says(m.t, serve.ExecuteContext(m.ctx), "connected to the hub as lab", "--drill")
}
