package openstack

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
)

func placement() *api.Placement { return api.FirstPlacement("c0", "controller-0", site().Controllers) }

func site() *api.Site { return &api.Site{Name: "edge", Controllers: []string{"https://10.0.0.2:7443"}} }

func controller() component.Requester {
	return component.Requester{Host: &api.Host{ID: "c0", Name: "controller-0", Personality: "controller"},
		Placement: placement(),
		Config: &spec.Config{
			Interfaces: []spec.Interface{{Addresses: []string{"10.0.0.2/24"}}},
			Shared:     spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}},
		}}
}

// TestIssue gives secrets to those alone who may have them, and makes each once.
func TestIssue(t *testing.T) {
	a, have := Authority{Signer: componenttest.NewSigner(t)}, component.Secrets{}
	if added, err := a.EnsureSecrets(have, site(), time.Now()); !added || err != nil {
		t.Fatal(added, err)
	}
	before, _ := json.Marshal(have)
	if added, err := a.EnsureSecrets(have, site(), time.Now()); added || err != nil {
		t.Error("secrets are made twice", err)
	}
	if after, _ := json.Marshal(have); string(before) != string(after) {
		t.Error("a secret was replaced")
	}
	_, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	worker, unwilling := controller(), controller()
	worker.Host = &api.Host{Name: "worker-0", Personality: "worker"}
	unwilling.Config = &spec.Config{}
	for name, test := range map[string]struct {
		by   component.Requester
		join api.CredentialRequest
		kind api.Kind // empty: it works
		gets int
	}{
		"controller": {
			controller(), api.CredentialRequest{Requests: map[string]string{certServer: request}}, "",
			len(have) - len(hypervisorCertificates()),
		},
		"another name": {
			controller(), api.CredentialRequest{Requests: map[string]string{"root": request}}, api.Denied, 0,
		},
		"no request": {
			controller(), api.CredentialRequest{Requests: map[string]string{certServer: "x"}}, api.Invalid, 0,
		},
		"worker":         {worker, api.CredentialRequest{}, api.Denied, 0},
		"not configured": {unwilling, api.CredentialRequest{}, api.Denied, 0},
		"administrator": {
			component.Requester{Role: "admin", Account: &api.Account{User: "ann-1"}, Placement: placement()},
			api.CredentialRequest{}, "", 1,
		},
		"nobody": {
			component.Requester{Operator: "eve", Role: "", Placement: placement()},
			api.CredentialRequest{}, api.Denied, 0,
		},
		"operator's request": {
			component.Requester{Operator: "ann", Role: "admin", Placement: placement()},
			api.CredentialRequest{Requests: map[string]string{certServer: request}}, api.Denied, 0,
		},
	} {
		out, err := a.Issue(have, test.by, &test.join, time.Now())
		if test.kind != "" {
			if !test.kind.In(err) {
				t.Errorf("%s: got %v, want kind %s", name, err, test.kind)
			}
			continue
		}
		if err != nil || len(out.Secrets) != test.gets {
			t.Errorf("%s: got %d secrets, want %d: %v", name, len(out.Secrets), test.gets, err)
		}
	}
	out, err := a.Issue(have, component.Requester{Role: "reader", Account: &api.Account{User: "bob-1"},
		Placement: placement()}, &api.CredentialRequest{}, time.Now())
	stored := map[string]string{credentialKeys()[0]: string(have[credentialKeys()[0]])}
	if err != nil || len(out.Secrets) != 1 || string(out.Secrets["user.bob-1"]) != passwordOf(stored, "bob-1") ||
		passwordOf(stored, "bob-1") == passwordOf(stored, "bob-2") {
		t.Errorf("a reader does not get only the password that the controller sets for them: %v", err)
	}
}

// TestSecrets finds no secret where others than root can read, nor in a unit, where every program could.
func TestSecrets(t *testing.T) {
	p := plan{spec: spec.OpenStack{}.Defaults(), node: "controller-0", address: "10.0.0.2",
		secrets: map[string]string{}}
	for i, name := range append(append(passwords(), credentialKeys()...), tokenKeys+"2026-09-01", tokenKeys+
		"2026-10-01", tokenKeys+"2026-10-31") {
		p.secrets[name] = fmt.Sprintf("secret-%d-of-the-site", i)
	}
	p.ceph = &cephAccess{Address: "10.0.0.2", FSID: "f", Keys: map[string]string{}}
	secrets := maps.Clone(p.secrets)
	for _, user := range poolUsers() {
		p.ceph.Keys[user] = "key of " + user
		secrets[user] = p.ceph.Keys[user]
	}
	found := map[string]bool{}
	for _, f := range (controlPlane{&p}).files() {
		for name, secret := range secrets {
			if !strings.Contains(f.Text, secret) {
				continue
			}
			found[name] = true
			if f.Mode != 0o600 || !strings.HasPrefix(f.Path, runDir+"/") {
				t.Errorf("secret %s is in /%s, mode %o", name, f.Path, f.Mode)
			}
		}
	}
	for name := range secrets {
		person := name == userSecret("operator") || name == userSecret("reader") || name == secretQueue
		if !found[name] && !person {
			t.Errorf("secret %s is in no file", name)
		}
	}
}

// TestPolicies has every service judge by the rules that know the role reader; its own rules are judged in the soak
// test.
func TestPolicies(t *testing.T) {
	p := plan{spec: spec.OpenStack{}.Defaults(), node: "controller-0", address: "10.0.0.2",
		secrets: map[string]string{}}
	files := map[string]string{}
	for _, f := range (controlPlane{&p}).files() {
		files[filepath.Base(f.Path)] = f.Text
	}
	for _, name := range []string{"cinder.conf", "glance-api.conf", "keystone.conf", "neutron.conf",
		"nova.conf", "placement.conf"} {
		if !strings.Contains(files[name], "[oslo_policy]\nenforce_new_defaults = true\nenforce_scope = true\n") {
			t.Errorf("%s: %s", name, files[name])
		}
	}
}

// TestUnits checks that all that a unit is handed and reads is written by the plan, and that no file is of two minds.
func TestUnits(t *testing.T) {
	p := plan{spec: spec.OpenStack{}.Defaults(), node: "controller-0", address: "10.0.0.2",
		secrets: map[string]string{}}
	checkUnits(t, p)
	p.ceph = &cephAccess{}
	checkUnits(t, p)
}

func checkUnits(t *testing.T, p plan) {
	t.Helper()
	there := map[string]int{caFile: 1, keyDir + "/server.crt": 1, keyDir + "/server.key": 1}
	for _, f := range (controlPlane{&p}).files() {
		there[f.Path]++
	}
	for path, n := range there {
		if n != 1 {
			t.Errorf("/%s is written %d times", path, n)
		}
	}
	for _, u := range (controlPlane{&p}).units() {
		for _, path := range u.unit().Inputs() {
			if there[path] == 0 {
				t.Errorf("%s reads /%s, which nobody writes", u.name, path)
			}
		}
		for _, line := range []string{"NoNewPrivileges=yes", "ProtectSystem=strict", "User=" + u.user,
			"CapabilityBoundingSet="} {
			if !strings.Contains(u.unit().File().Text, line) {
				t.Errorf("%s lacks %s", u.name, line)
			}
		}
	}
}

// machine is a host whose units run when they are started.
type machine struct {
	mu      sync.Mutex // for the methods that the product calls concurrently
	running map[string]time.Time
	ran     []string
	broken  string // this one does not run to its end
	slow    bool   // services take their time until they are up
	leaves  bool   // a restart has been ordered
	stopped []string
}

func (m *machine) Run(_ context.Context, _ []byte, program string, args ...string) ([]byte, error) {
	if m.broken == program {
		return nil, errors.New("it failed")
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.ran = append(m.ran, program+" "+strings.Join(args, " "))
	return nil, nil
}
func (m *machine) ShuttingDown(context.Context) (bool, error) { return m.leaves, nil }
func (m *machine) Memory() (int64, error)                     { return 16 << 30, nil }
func (m *machine) Space() (int64, error)                      { return 200 << 30, nil }
func (m *machine) Addresses() []string                        { return []string{"10.0.0.2"} }
func (m *machine) UnitState(_ context.Context, unit string) (string, error) {
	switch {
	case m.running[unit].IsZero():
		return "inactive", nil
	case m.slow:
		return "activating", nil
	}
	return "active", nil
}
func (m *machine) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	return m.running[unit], nil
}
func (m *machine) StartUnit(_ context.Context, unit string) error {
	m.running[unit] = time.Now()
	return nil
}
func (m *machine) RunUnit(_ context.Context, unit string) error {
	if unit == m.broken {
		return errors.New("it failed")
	}
	m.ran = append(m.ran, unit)
	return nil
}
func (m *machine) StopUnit(_ context.Context, unit string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.running, unit)
	m.stopped = append(m.stopped, unit)
	return nil
}

// keep is a directory in memory.
type keep map[string][]byte

func (k keep) Read(name string) ([]byte, error) {
	if b, ok := k[name]; ok {
		return b, nil
	}
	return nil, os.ErrNotExist
}
func (k keep) Write(name string, b []byte) error { k[name] = b; return nil }

// TestKeysAndSettings makes what the first steps of a bring-up are about, twice, and takes it away.
func TestKeysAndSettings(t *testing.T) {
	a, have := Authority{Signer: componenttest.NewSigner(t)}, component.Secrets{}
	if _, err := a.EnsureSecrets(have, site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	m, joins := &machine{running: map[string]time.Time{}}, 0
	h := &Controller{Placed: placed, Host: Host{Root: t.TempDir(), Machine: m, Keys: keep{}, Node: "controller-0",
		Now: time.Now, Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			joins++
			return a.Issue(have, controller(), &join, time.Now())
		}}}
	config := controller().Config
	for range 2 {
		for _, step := range h.Steps(config)[:2] {
			if step.Check(t.Context()) == nil {
				continue
			}
			if err := step.Apply(t.Context()); err != nil {
				t.Fatal(err)
			}
			if err := step.Check(t.Context()); err != nil {
				t.Errorf("%s: %v", step.Name, err)
			}
		}
	}
	if joins != 1 {
		t.Errorf("joined %d times", joins)
	}
	conf := filepath.Join(h.Root, runDir, "nova.conf")
	info, err := os.Stat(conf)
	if err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("nova.conf: %v, %v", info, err)
	}
	if err := os.Chmod(conf, 0o644); err != nil {
		t.Fatal(err)
	}
	steps := h.Steps(config)
	if err := steps[0].Check(t.Context()); err != nil {
		t.Error(err)
	}
	if err := steps[1].Check(t.Context()); err == nil {
		t.Error("settings that all can read are as they should be")
	}
	leave := h.Steps(&spec.Config{})[0]
	if err := leave.Check(t.Context()); err == nil {
		t.Error("it has left before it did")
	}
	if err := leave.Apply(t.Context()); err != nil {
		t.Error(err)
	}
	if err := leave.Check(t.Context()); err != nil {
		t.Error(err)
	}
}

// TestStart starts what does not run with its newest settings, and breaks off nothing that is about to be up.
func TestStart(t *testing.T) {
	p := someHypervisor()
	m := &machine{running: map[string]time.Time{}, slow: true}
	b := &reconciler{Host: &Host{Root: t.TempDir(), Machine: m, Keys: keep{}}}
	b.deploy(p)
	if err := component.Settings(b.Root, b.all).Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	step := b.start(unitLibvirt)
	for range 2 {
		if err := step.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	first := m.running[unitLibvirt]
	if err := step.Check(t.Context()); err == nil {
		t.Error("a service that is about to be up is up")
	}
	if err := step.Apply(t.Context()); err != nil || m.running[unitLibvirt] != first {
		t.Errorf("it was broken off: %v", err)
	}
	if err := os.Chtimes(filepath.Join(b.Root, libvirtConf), time.Time{}, first.Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if err := step.Apply(t.Context()); err != nil || m.running[unitLibvirt] == first {
		t.Errorf("it keeps its old settings: %v", err)
	}
}

// TestCutDatabase leaves a database of OVN's empty, as a power cut does: it goes, for one to be made, and a whole one
// stays.
func TestCutDatabase(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "nb.db")
	for text, stays := range map[string]bool{"": false, "OVSDB JSON": true} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		first := strings.Fields(strings.ReplaceAll(strings.Join(controlPlane{&plan{}}.ovsdb(unitNorth, "nb").before[0],
			" "),
			"/var/lib/ovn", dir))
		out, err := exec.Command(strings.TrimPrefix(first[0], "-"), first[1:]...).CombinedOutput()
		if _, gone := os.Stat(file); err != nil || (gone == nil) != stays {
			t.Errorf("with %q in it: %v, %s, then %v", text, err, out, gone)
		}
	}
}
