package hypervisor

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/controlplane"
	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/spec"
)

// reconcilerOf returns a reconciler of a host with a given plan.
func reconcilerOf(h *Agent, p deployment.Plan) *reconciler {
	return &reconciler{Reconciler: deployment.Reconciler{Part: &h.Part, Plan: p}, agent: h}
}

func someHypervisor() layout {
	secrets := map[string]string{}
	for _, name := range openstack.HostSecrets() {
		secrets[name] = "secret " + name
	}
	return layout{Plan: &deployment.Plan{Spec: spec.OpenStack{}.Defaults(), NodeName: "controller-0",
		Address: "10.0.0.2",
		Secrets: secrets}, deviceSet: &deviceSet{}, reserved: 3072}
}

// TestHypervisor checks that all that a unit is handed and reads is written, that no file has two writers on a host
// that is controller too and that secrets are in files of root's only.
func TestHypervisor(t *testing.T) {
	p := someHypervisor()
	there := map[string]int{deployment.CAFile: 1}
	for _, f := range append(p.Files(), controlplane.Predict(p.Plan).Files()...) {
		there[f.Path]++
		for name, secret := range p.Secrets {
			if strings.Contains(f.Text, secret) && f.Mode != 0o600 {
				t.Errorf("secret %s is in /%s, mode %o", name, f.Path, f.Mode)
			}
		}
	}
	for path, n := range there {
		if n != 1 {
			t.Errorf("/%s is written %d times", path, n)
		}
	}
	for _, u := range p.Units() {
		for _, path := range u.Unit().Inputs() {
			if there[path] == 0 {
				t.Errorf("%s reads /%s, which nobody writes", u.Name, path)
			}
		}
		for _, line := range []string{"NoNewPrivileges=yes", "CapabilityBoundingSet="} {
			if !strings.Contains(u.Unit().File().Text, line) {
				t.Errorf("%s lacks %s", u.Name, line)
			}
		}
		if strings.Contains(u.Unit().File().Text, "User=") != (u.User != "root") {
			t.Errorf("%s is not %s's", u.Name, u.User)
		}
	}
}

// TestFacts has what the machine is decide how machines and packets run.
func TestFacts(t *testing.T) {
	text := func(p layout) (out string) {
		for _, f := range p.Files() {
			out += f.Text
		}
		return out
	}
	poor := someHypervisor()
	rich := someHypervisor()
	rich.kvm = true
	rich.kernelDatapath = true
	for _, test := range []struct {
		plan layout
		has  []string
	}{
		{poor, []string{"virt_type = qemu\n", `ovn-bridge-datapath-type=\"netdev\"`, "tso-enable=true"}},
		{rich, []string{"virt_type = kvm\n", `ovn-bridge-datapath-type=\"system\"`}},
	} {
		for _, want := range test.has {
			if !strings.Contains(text(test.plan), want) {
				t.Errorf("no file has %q", want)
			}
		}
	}
}

// TestHypervisorLimits checks the limits whose defaults are too low for a host with many ports, or a VM with volumes.
func TestHypervisorLimits(t *testing.T) {
	files := map[string]string{}
	for _, f := range someHypervisor().Files() {
		files[filepath.Base(f.Path)] = f.Text
	}
	for name, want := range map[string]string{
		UnitSwitch:          "LimitNOFILE=65536\n",
		"nova-compute.conf": "[libvirt]\nvirt_type = qemu\nnum_pcie_ports = 14\n",
	} {
		if !strings.Contains(files[name], want) {
			t.Errorf("%q is missing in %s", want, name)
		}
	}
}

// TestShares divides a host of 16 GiB and four processors.
func TestShares(t *testing.T) {
	root := t.TempDir()
	online := filepath.Join(root, "sys/devices/system/cpu/online")
	if err := errors.Join(os.MkdirAll(filepath.Dir(online), 0o755),
		os.WriteFile(online, []byte("0-3\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	r := reconcilerOf(&Agent{Part: deployment.Part{Root: root, Machine: &openstacktest.Machine{}}}, deployment.Plan{})
	for _, test := range []struct {
		kubernetes *spec.Kubernetes
		machines   int
		platform   spec.CPUs
		own        spec.CPUs
		reserved   int
		cpus       string
	}{
		{nil, 0, "", "", 3072, ""},
		{nil, 0, "0,2", "", 3072, "1,3"},
		{&spec.Kubernetes{}, 0, "0", "", 3072 + 6656, "1,2,3"},
		{&spec.Kubernetes{}, 0, "0", "2-3", 3072 + 6656, "2-3"},
		{&spec.Kubernetes{}, 4096, "", "", 16384 - 4096, ""},
		{&spec.Kubernetes{}, 99999, "", "", 3072, ""},
	} {
		c := openstacktest.Controller().Config
		c.Kubernetes = test.kubernetes
		c.Memory.Machines = test.machines
		c.CPU = spec.CPUAllocation{Platform: test.platform, Machines: test.own}
		if reserved, cpus, err := r.allocate(c); reserved != test.reserved || cpus != test.cpus || err != nil {
			t.Errorf("%+v: got %d, %q, %v", test, reserved, cpus, err)
		}
	}
}

// TestSpace leaves the rest of a host its share of the disk, and Ceph its memory.
func TestSpace(t *testing.T) {
	for _, test := range []struct {
		total int // GiB
		pods  bool
		want  int
	}{{200, false, 40}, {200, true, 120}, {20, false, 8}, {20, true, 14}, {4, true, 4}} {
		if got := reservedDisk(test.total<<10, test.pods); got != test.want<<10 {
			t.Errorf("%+v: %d MiB are kept", test, got)
		}
	}
	p := someHypervisor()
	p.space = 40960
	if text := p.compute().Text; !strings.Contains(text, "reserved_host_disk_mb = 40960\n") {
		t.Errorf("nova is not told: %s", text)
	}
	r := reconcilerOf(&Agent{Part: deployment.Part{Root: t.TempDir(), Machine: &openstacktest.Machine{},
		Storage: func(*spec.Config, int64) int64 { return 4 << 30 }}}, deployment.Plan{})
	if reserved, _, err := r.allocate(openstacktest.Controller().Config); err != nil || reserved != 3072+3072 {
		t.Errorf("%d MiB of memory are kept, %v", reserved, err)
	}
}

// TestWanted tells where virtual machines run.
func TestWanted(t *testing.T) {
	desired := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	for personality, want := range map[api.Personality]bool{"controller": false, "all-in-one": true, "worker": false,
		"storage": false, "witness": false} {
		h := &Agent{Placed: personality.RunsControlPlane, RunsWorkloads: personality.RunsWorkloads(),
			Part: deployment.Part{Machine: &openstacktest.Machine{}, Keys: openstacktest.Keys{}}}
		if h.Wanted(desired) != want || h.Wanted(&spec.Config{}) {
			t.Errorf("%s: wanted is not %v", personality, want)
		}
	}
}

// TestComputeKeys keeps of the site's secrets what such a host needs, then writes its settings, and takes them away.
func TestComputeKeys(t *testing.T) {
	a := openstack.Authority{Signer: componenttest.NewSigner(t)}
	have := component.Secrets{}
	if _, err := a.EnsureSecrets(have, openstacktest.Site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	keys := openstacktest.Keys{}
	h := &Agent{Placed: openstacktest.Placed, RunsWorkloads: true, Part: deployment.Part{Root: t.TempDir(),
		Machine: &openstacktest.Machine{Running: map[string]time.Time{}}, Keys: keys, Node: "controller-0",
		Now: time.Now,
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			return a.Issue(have, openstacktest.Controller(), &join, time.Now())
		}}}
	config := openstacktest.Controller().Config
	for i, name := range []string{"keys", "settings"} {
		i++ // after the host itself
		step := h.Steps(config)[i]
		if step.Name != name || step.Check(t.Context()) == nil {
			t.Fatalf("%s holds before it is made", step.Name)
		}
		if err := step.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := h.Steps(config)[i].Check(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	var kept map[string][]byte
	if err := json.Unmarshal(keys[deployment.SecretsFile], &kept); err != nil ||
		len(kept) != len(openstack.HostSecrets()) {
		t.Errorf("kept %d secrets: %v", len(kept), err)
	}
	if _, err := os.Stat(filepath.Join(h.Root, deployment.RunDir, "nova-compute.conf")); err != nil {
		t.Error(err)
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

// TestRegistered asks the APIs whether they know the host, as nova's user.
func TestRegistered(t *testing.T) {
	answers := map[string]string{
		"/v3/auth/tokens":             `{"token": {}}`,
		"/v2.1/os-services":           `{"services": [{"id": "1", "binary": "nova-conductor", "state": "up"}]}`,
		"/v2.0/agents":                `{"agents": [{"binary": "ovn-controller", "alive": true}, {"binary": "neutron-ovn-metadata-agent", "alive": false}]}`,
		"/v2.1/os-hypervisors/detail": `{"hypervisors": [{"state": "up", "service": {"host": "other"}}]}`,
	}
	s := componenttest.NewSigner(t)
	address := serveAPIs(t, s, answers)
	r := reconcilerOf(&Agent{Part: deployment.Part{Keys: openstacktest.Keys{"ca.crt": []byte(s.RootPEM())},
		Now:  time.Now,
		Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address) }}},
		deployment.Plan{NodeName: "controller-0", Address: "10.0.0.2",
			Secrets: map[string]string{openstack.UserSecret("nova"): "word"}})
	r.User = "nova"
	r.Project = "service"
	if err := r.hasConductor(t.Context()); err != nil {
		t.Error(err)
	}
	for name, test := range map[string]struct {
		asks func(context.Context) error
		then string
	}{
		"/v2.0/agents": {r.hasNetwork, strings.ReplaceAll(answers["/v2.0/agents"], "false", "true")},
		"/v2.1/os-hypervisors/detail": {
			r.hasHypervisor, strings.ReplaceAll(answers["/v2.1/os-hypervisors/detail"], "other", "controller-0"),
		},
	} {
		if err := test.asks(t.Context()); err == nil {
			t.Errorf("%s: it holds too early", name)
		}
		answers[name] = test.then
		if err := test.asks(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// serveAPIs answers requests by their path.
func serveAPIs(t *testing.T, s *componenttest.Signer, answers map[string]string) (address string) {
	t.Helper()
	key, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	chain, err := s.Service(request, "controller-0", []net.IP{net.IPv4(10, 0, 0, 2)}, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	pair, err := tls.X509KeyPair([]byte(chain), key)
	if err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	server := &http.Server{TLSConfig: &tls.Config{Certificates: []tls.Certificate{pair}},
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !slices.Contains([]string{http.MethodGet, http.MethodPost}, r.Method) || answers[r.URL.Path] == "" {
				http.NotFound(w, r)
				return
			}
			w.Header().Set("Content-Type", "application/json")
			if r.Method == http.MethodPost {
				w.Header().Set("X-Subject-Token", "token")
				w.WriteHeader(http.StatusCreated)
			}
			_, _ = w.Write([]byte(answers[r.URL.Path]))
		})}
	go func() { _ = server.ServeTLS(listener, "", "") }()
	t.Cleanup(func() { server.Close() })
	return listener.Addr().String()
}

// TestStart starts what does not run with its newest settings, and breaks off nothing that is about to be up.
func TestStart(t *testing.T) {
	p := someHypervisor()
	m := &openstacktest.Machine{Running: map[string]time.Time{}, Slow: true}
	r := &deployment.Reconciler{Part: &deployment.Part{Root: t.TempDir(), Machine: m, Keys: openstacktest.Keys{}}}
	r.Deploy(p)
	if err := component.Settings(r.Root, r.AllFiles).Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	step := r.Start(unitLibvirt)
	for range 2 {
		if err := step.Apply(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	first := m.Running[unitLibvirt]
	if err := step.Check(t.Context()); err == nil {
		t.Error("a service that is about to be up is up")
	}
	if err := step.Apply(t.Context()); err != nil || m.Running[unitLibvirt] != first {
		t.Errorf("it was broken off: %v", err)
	}
	if err := os.Chtimes(filepath.Join(r.Root, libvirtConf), time.Time{}, first.Add(time.Second)); err != nil {
		t.Fatal(err)
	}
	if err := step.Apply(t.Context()); err != nil || m.Running[unitLibvirt] == first {
		t.Errorf("it keeps its old settings: %v", err)
	}
}

// TestGrowthKeepsGuests: a restart of this unit would shut all VMs down.
func TestGrowthKeepsGuests(t *testing.T) {
	alone := someHypervisor()
	spread := someHypervisor()
	spread.Cloud = &api.Cloud{}
	spread.Ceph = &deployment.CephAccess{}
	spread.Owner = "10.0.0.9"
	spread.sharedDisks = true
	before := alone.libvirtUnits()[2]
	after := spread.libvirtUnits()[2]
	if before.Name != unitGuests || before.Unit().File() != after.Unit().File() {
		t.Errorf("%s became %s", before.Unit().File().Text, after.Unit().File().Text)
	}
}
