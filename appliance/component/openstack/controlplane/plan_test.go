package controlplane

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// TestSecrets finds no secret where others than root can read, nor in a unit, where every program could.
func TestSecrets(t *testing.T) {
	p := deployment.Plan{Spec: spec.OpenStack{}.Defaults(), NodeName: "controller-0", Address: "10.0.0.2",
		Secrets: map[string]string{}}
	for i, name := range append(append(openstack.Passwords(), openstack.CredentialKeys()...),
		openstack.TokenKeys+"2026-09-01", openstack.TokenKeys+
			"2026-10-01", openstack.TokenKeys+"2026-10-31") {
		p.Secrets[name] = fmt.Sprintf("secret-%d-of-the-site", i)
	}
	p.Ceph = &deployment.CephAccess{Address: "10.0.0.2", FSID: "f", Keys: map[string]string{}}
	secrets := maps.Clone(p.Secrets)
	for _, user := range deployment.PoolUsers() {
		p.Ceph.Keys[user] = "key of " + user
		secrets[user] = p.Ceph.Keys[user]
	}
	found := map[string]bool{}
	for _, f := range (layout{&p}).Files() {
		for name, secret := range secrets {
			if !strings.Contains(f.Text, secret) {
				continue
			}
			found[name] = true
			if f.Mode != 0o600 || !strings.HasPrefix(f.Path, deployment.RunDir+"/") {
				t.Errorf("secret %s is in /%s, mode %o", name, f.Path, f.Mode)
			}
		}
	}
	for name := range secrets {
		person := name == openstack.UserSecret("operator") || name == openstack.UserSecret("reader") ||
			name == openstack.SecretQueue
		if !found[name] && !person {
			t.Errorf("secret %s is in no file", name)
		}
	}
}

// TestPolicies has every service judge by the rules that know the role reader; its own rules are judged in the soak
// test.
func TestPolicies(t *testing.T) {
	p := deployment.Plan{Spec: spec.OpenStack{}.Defaults(), NodeName: "controller-0", Address: "10.0.0.2",
		Secrets: map[string]string{}}
	files := map[string]string{}
	for _, f := range (layout{&p}).Files() {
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
	p := deployment.Plan{Spec: spec.OpenStack{}.Defaults(), NodeName: "controller-0", Address: "10.0.0.2",
		Secrets: map[string]string{}}
	checkUnits(t, p)
	p.Ceph = &deployment.CephAccess{}
	checkUnits(t, p)
}

func checkUnits(t *testing.T, p deployment.Plan) {
	t.Helper()
	there := map[string]int{deployment.CAFile: 1, deployment.KeyDir + "/server.crt": 1,
		deployment.KeyDir + "/server.key": 1}
	for _, f := range (layout{&p}).Files() {
		there[f.Path]++
	}
	for path, n := range there {
		if n != 1 {
			t.Errorf("/%s is written %d times", path, n)
		}
	}
	for _, u := range (layout{&p}).Units() {
		for _, path := range u.Unit().Inputs() {
			if there[path] == 0 {
				t.Errorf("%s reads /%s, which nobody writes", u.Name, path)
			}
		}
		for _, line := range []string{"NoNewPrivileges=yes", "ProtectSystem=strict", "User=" + u.User,
			"CapabilityBoundingSet="} {
			if !strings.Contains(u.Unit().File().Text, line) {
				t.Errorf("%s lacks %s", u.Name, line)
			}
		}
	}
}

// TestKeysAndSettings makes what the first steps of a bring-up are about, twice, and takes it away.
func TestKeysAndSettings(t *testing.T) {
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	have := component.Secrets{}
	if _, err := a.EnsureSecrets(have, openstacktest.Site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	m := &openstacktest.Machine{Running: map[string]time.Time{}}
	joins := 0
	h := &Agent{Placed: openstacktest.Placed,
		Part: deployment.Part{Root: t.TempDir(), Machine: m, Keys: openstacktest.Keys{}, Node: "controller-0",
			Now: time.Now, Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
				joins++
				return a.Issue(have, openstacktest.Controller(), &join, time.Now())
			}}}
	config := openstacktest.Controller().Config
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
	conf := filepath.Join(h.Root, deployment.RunDir, "nova.conf")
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

// TestCutDatabase leaves a database of OVN's empty, as a power cut does: it goes, for one to be made, and a whole one
// stays.
func TestCutDatabase(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "nb.db")
	for text, stays := range map[string]bool{"": false, "OVSDB JSON": true} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		first := strings.Fields(strings.ReplaceAll(strings.Join(layout{&deployment.Plan{}}.ovsdb(deployment.UnitNorth,
			"nb").Before[0],
			" "),
			"/var/lib/ovn", dir))
		out, err := exec.Command(strings.TrimPrefix(first[0], "-"), first[1:]...).CombinedOutput()
		if _, gone := os.Stat(file); err != nil || (gone == nil) != stays {
			t.Errorf("with %q in it: %v, %s, then %v", text, err, out, gone)
		}
	}
}
