package site

import (
	"bytes"
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/backup"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/control"
	"roost/appliance/control/seed"
	"roost/appliance/linux"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/manager/config"
	"roost/appliance/trust"
	"roost/images/sleep"
	"roost/pxe"
)

// TestRestoredSite goes back to a backup: what was changed since is gone, the host in service stays so, who watched is
// told to list again, and whoever was retired stays retired.
func TestRestoredSite(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	ctx, cancel := context.WithCancel(context.Background())
	l.found(ctx, m)
	l.startController(m)
	ended := make(chan error, 1)
	go func() { ended <- m.run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
			t.Error(err)
		}
	})
	l.await("controller-0", serving)
	l.operator("ben", "reader")
	var file bytes.Buffer
	if err := l.admin.Backup(ctx, &file); err != nil {
		t.Fatal(err)
	}
	bob, _ := l.operator("bob", "admin")
	_, before, err := l.admin.Hosts(ctx)
	if err != nil {
		t.Fatal(err)
	}
	for name, bad := range map[string][]byte{"cut short": file.Bytes()[:file.Len()/2], "no backup": []byte("site")} {
		if _, err := l.admin.Restore(ctx, bytes.NewReader(bad), ""); !api.Invalid.In(err) {
			t.Errorf("%s: %v", name, err)
		}
	}
	restored, err := l.admin.Restore(ctx, bytes.NewReader(file.Bytes()), "")
	if err != nil {
		t.Fatal(err)
	}
	l.stop()
	l.stop = nil
	l.startController(m)
	status, err := l.admin.Status(ctx)
	if err != nil || status.Restored == nil || !status.Restored.Time.Equal(restored.Time) || status.Backup.Kept == 0 {
		t.Errorf("status %+v, %v", status, err)
	}
	if _, _, err := bob.Hosts(ctx); !api.Denied.In(err) {
		t.Errorf("an operator who came after the backup: %v", err)
	}
	operators, err := l.admin.Operators(ctx)
	if err != nil || len(operators) != 2 {
		t.Errorf("operators %+v, %v", operators, err)
	}
	l.hears(m, "controller-0")
	listed := errors.New("told to list again")
	err = l.admin.Watch(ctx, before, []string{"host"}, func(e api.Event) error {
		if e.Kind == "resync" {
			return listed
		}
		return errors.New("got " + e.Kind)
	})
	if !errors.Is(err, listed) {
		t.Errorf("a watch from before: %v", err)
	}
}

// hears proves that a host goes by its site: it takes a new configuration.
func (l *lab) hears(m *machine, name string) {
	l.t.Helper()
	ctx, cancel := context.WithTimeout(l.t.Context(), stepLimit)
	defer cancel()
	c, err := l.admin.Config(ctx, name)
	if err != nil {
		l.t.Fatal(err)
	}
	c.DNS = []string{"10.0.0.53"}
	if _, err := l.admin.Configure(ctx, name, c); err != nil {
		l.t.Fatal(err)
	}
	for ctx.Err() == nil {
		has, err := config.Committed(linux.ReadOnly(filepath.Join(m.dir, "state")).Read)
		if err == nil && has != nil && slices.Equal(has.DNS, c.DNS) {
			return
		}
		sleep.For(ctx, 20*time.Millisecond)
	}
	l.t.Fatalf("host %s did not take a configuration from the restored site", name)
}

// TestLostStoreIsRestored loses and damages the store of a controller, which restores its newest backup by itself and
// reports its time.
func TestLostStoreIsRestored(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	l.found(t.Context(), m)
	for name, harm := range map[string]func(dir string) error{
		"lost": func(dir string) error { return os.RemoveAll(filepath.Join(dir, "etcd")) },
		"ended at each start": func(dir string) error {
			return os.WriteFile(filepath.Join(dir, "starts"), []byte("\n\n\n"), 0o600)
		},
	} {
		root := t.TempDir()
		begun := time.Now().Truncate(time.Second)
		u := unitOf(t, m, root)
		c, err := u.Open(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		err = c.Ensure(t.Context()) // makes the first copy
		c.Close()
		if err != nil {
			t.Fatal(err)
		}
		dir := filepath.Join(root, linux.ControlDir)
		spoiled := os.WriteFile(backup.PathOf(dir, "newest"), []byte("no backup"), 0o600) // the next one has to do
		if spoiled != nil {
			t.Fatal(spoiled)
		}
		if err := harm(dir); err != nil {
			t.Fatal(err)
		}
		c, err = u.Open(t.Context())
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		r := c.Repaired(t.Context())
		if r == nil || r.From.Before(begun) || !strings.Contains(r.Reason, "store") {
			t.Errorf("%s: restored %+v", name, r)
		}
		c.Close()
	}
}

// TestRestoredOnBlankMachine loses the controller for good. A seed gives its place to another machine, with the backup;
// the worker comes back without being installed, and so does one that the backup does not know.
func TestRestoredOnBlankMachine(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	lost := l.machine(0)
	worker := l.machine(1)
	next := l.machine(2)
	late := l.machine(3)
	ctx, cancel := context.WithCancel(context.Background())
	one := l.found(ctx, lost)
	l.startController(lost)
	l.push(filepath.Join(l.dir, "depot"), one)
	var running sync.WaitGroup
	t.Cleanup(running.Wait)
	t.Cleanup(cancel)
	admit := func(m *machine) *api.Host {
		l.admit(ctx, m)
		running.Go(func() {
			if err := m.run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
		return l.await(mac(m.n), serving)
	}
	known := admit(worker)
	path := filepath.Join(l.dir, "site.backup")
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(l.admin.Backup(ctx, file), file.Close()); err != nil {
		t.Fatal(err)
	}
	admit(late)
	l.stop()
	l.stop = nil

	rootKey, err := trust.ParseKey(l.secrets.RootKey)
	if err != nil {
		t.Fatal(err)
	}
	l.file.First.MAC = mac(2)
	address := linuxtest.Port(t)
	config := seed.Config{
		Site: l.file, RootKey: rootKey, Dir: filepath.Join(l.dir, "seed"), Depot: filepath.Join(l.dir, "depot"),
		Release: one.Manifest.Digest, Address: address, Restore: path, TakeOver: true, Log: l.log,
	}
	moved := *l.file
	moved.Controller = "https://10.9.9.9:7443"
	config.Site = &moved
	if _, err := seed.Open(ctx, config); err == nil || !strings.Contains(err.Error(), "connect to the controller at") {
		t.Errorf("a site file with another address: %v", err)
	}
	config.Site = l.file
	boots, err := seed.Open(ctx, config)
	if err != nil {
		t.Fatal(err)
	}
	stop := l.serve(boots, address)
	root := t.TempDir()
	next.writes = func(
		ctx context.Context, key *trust.Key, a *api.Assignment, site *client.Client, progress func(int64, int64),
	) (string, error) {
		if a.Schema != 2 || !a.Restore {
			t.Errorf("an earlier release would make a new site of this: %+v", a)
		}
		path, content, err := next.installer(root).Backup(ctx, a, site)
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
		return next.install(ctx, key, a, site, progress)
	}
	err = next.discover(ctx, address)
	stop()
	if err != nil {
		t.Fatal(err)
	}
	if err := next.load(); err != nil {
		t.Fatal(err)
	}
	u := control.NewUnit(root, l.log)
	u.Identity = next.identity
	u.Boot = &linux.Boot{RootHash: "new"}
	c, err := u.Open(ctx)
	if err != nil {
		t.Fatal(err)
	}
	l.stop = l.serve(c, l.address)
	hosts, _, err := l.admin.Hosts(ctx)
	if err != nil || len(hosts) < 2 {
		t.Fatalf("hosts %+v, %v", hosts, err)
	}
	for _, h := range hosts {
		if h.ID != known.ID && h.ID != next.identity.Assignment.Host && !h.IsFormer() {
			t.Errorf("host %s is still there", h.Name)
		}
	}
	l.hears(worker, known.Name)
	l.takesBack(ctx, late)
	if worker.boots != 2 || late.boots != 2 {
		t.Errorf("the workers started %d and %d times", worker.boots, late.boots)
	}
}

// takesBack has an operator compare the key of a host whose certificate the lost controller has signed.
func (l *lab) takesBack(ctx context.Context, m *machine) {
	l.t.Helper()
	h := l.await(mac(m.n), func(h *api.Host) bool { return h.IsFormer() && h.Availability == api.Online })
	if _, err := l.admin.Approve(ctx, h.Name, api.Approval{}); !api.Conflict.In(err) {
		l.t.Errorf("taken back without its key: %v", err)
	}
	key := trust.Fingerprint(m.identity.Node.Public())
	if out, err := l.run(command.Host(), "approve", h.Name, "--fingerprint", key.Hex()); err != nil {
		l.t.Fatal(out, err)
	}
	l.await(h.Name, serving)
	l.hears(m, h.Name)
}

// TestHostsAfterTheBackupReturn restores a site to a backup that is older than two of its hosts. One is taken back as
// it is, without a reboot; the other one was removed on purpose since, and stays away.
func TestHostsAfterTheBackupReturn(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	controller := l.machine(0)
	worker := l.machine(1)
	removed := l.machine(2)
	ctx, cancel := context.WithCancel(context.Background())
	one := l.found(ctx, controller)
	l.startController(controller)
	l.push(filepath.Join(l.dir, "depot"), one)
	var file bytes.Buffer
	if err := l.admin.Backup(ctx, &file); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 2)
	for _, m := range []*machine{worker, removed} {
		l.admit(ctx, m)
		go func() { ended <- m.run(ctx) }()
	}
	t.Cleanup(func() {
		cancel()
		for range 2 {
			if err := <-ended; err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		}
	})
	was := l.await(mac(1), serving)
	l.await(mac(2), serving)
	l.hears(worker, was.Name)
	had, err := l.admin.Config(ctx, was.Name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.admin.Restore(ctx, bytes.NewReader(file.Bytes()), ""); err != nil {
		t.Fatal(err)
	}
	l.stop()
	l.stop = nil
	l.startController(controller)

	waits := func(h *api.Host) bool { return h.Phase == api.Discovered && h.Availability == api.Online }
	other := l.await(mac(2), waits)
	if err := l.admin.Forget(ctx, other.Name); err != nil {
		t.Fatal(err)
	}
	h := l.await(mac(1), waits)
	if h.ID != was.ID || h.Name != was.Name || h.Personality != "worker" || h.Software.Running == nil ||
		h.Reason != "was host "+was.Name+" of this site; it is not in the backup" {
		t.Errorf("it waits as %+v", h)
	}
	if _, err := l.admin.Approve(ctx, h.Name, api.Approval{Personality: "storage"}); !api.Invalid.In(err) {
		t.Errorf("taken back as another one: %v", err)
	}
	if out, err := l.run(command.Host(), "approve", h.Name); err != nil {
		t.Fatal(out, err)
	}
	h = l.await(was.Name, serving)
	has, err := l.admin.Config(ctx, was.Name)
	if err != nil {
		t.Fatal(err)
	}
	has.Revision = had.Revision
	if !reflect.DeepEqual(has, had) {
		t.Errorf("its configuration was %+v, and is %+v", had, has)
	}
	if h.Fingerprint != was.Fingerprint || h.BootID != was.BootID || worker.boots != 2 {
		t.Errorf("it started %d times, and is %+v", worker.boots, h)
	}
	l.hears(worker, was.Name)
	hosts, _, err := l.admin.Hosts(ctx)
	if err != nil || slices.ContainsFunc(hosts, func(h api.Host) bool { return h.ID == other.ID }) {
		t.Errorf("a host that was removed since is back: %v", err)
	}
}

// TestBackupVerbs backs a site up and restores it as an operator does.
func TestBackupVerbs(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	m := l.machine(0)
	l.found(t.Context(), m)
	l.startController(m)
	own := filepath.Join(l.dir, "context.json")
	context := client.Context{
		Site: "lab", URL: l.file.Controller, Root: l.file.Root,
		Certificate: l.secrets.OperatorCertificate, Key: string(l.secrets.OperatorKey),
	}
	if err := context.Save(own); err != nil {
		t.Fatal(err)
	}
	roost := func(want string, args ...string) {
		t.Helper()
		var out bytes.Buffer
		c := command.Site()
		c.SetArgs(args)
		c.PersistentFlags().String("site", own, "") // main.go has it for all verbs
		c.SetOut(&out)
		c.SetErr(&out)
		c.SilenceUsage = true
		c.SilenceErrors = true
		if err := c.ExecuteContext(t.Context()); err != nil {
			out.WriteString(err.Error())
		}
		if !strings.Contains(out.String(), want) {
			t.Errorf("roost site %s: %s, want %s", strings.Join(args, " "), out.String(), want)
		}
	}
	in := func(name string) string { return filepath.Join(l.dir, name) }
	file := in("lab.backup")
	key := in("root.key")
	other := in("other.key")
	stranger, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := trust.EncodeKey(stranger)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(key, l.secrets.RootKey, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(other, text, 0o600); err != nil {
		t.Fatal(err)
	}
	roost("none; run roost backup setup", "status")
	roost("Saved site lab as of", "backup", file)
	roost(" kB).\nThe existing file was replaced.", "backup", file)
	roost(`"where": "operator/ann"`, "status", "-o", "json")
	roost("is a backup of site lab as of", "restore", file, "--root-key", key, "--dry-run")
	l.operator("bob", "admin")
	roost("operator bob: removed (added after the backup)", "restore", file, "--dry-run")
	if err := l.control.Ensure(t.Context()); err != nil {
		t.Fatal(err)
	}
	roost("The authority of controller-0 is valid until", "authority", "renew", "--root-key", key)
	roost("not this site's root key", "authority", "renew", "--root-key", other)
	roost(`"name": "controller-0"`, "authority", "list", "-o", "json")
	roost("cannot open this backup", "restore", file, "--root-key", other, "--dry-run")

	again := &seed.BootServer{
		PXE:  pxe.Config{Interfaces: []pxe.Interface{{Name: "lo", Address: netip.MustParseAddr("127.0.0.1")}}},
		Seed: &seed.Config{Site: l.file, Restore: file},
	}
	if err := again.Run(t.Context()); err == nil ||
		!strings.Contains(err.Error(), "it still runs at "+l.file.Controller) {
		t.Errorf("a second controller beside the first: %v", err)
	}

	restored := make(chan struct{})
	go func() {
		defer close(restored)
		roost("Restored site lab as of", "restore", file, "--root-key", key, "--yes")
	}()
	for _, err := l.admin.Status(t.Context()); err == nil; _, err = l.admin.Status(t.Context()) {
		sleep.For(t.Context(), 10*time.Millisecond)
	}
	l.stop()
	l.stop = nil
	l.startController(m)
	<-restored
}
