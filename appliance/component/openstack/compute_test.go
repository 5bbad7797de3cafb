package openstack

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
	"roost/appliance/spec"
)

// reconcilerOf returns a reconciler of a host with a given plan.
func reconcilerOf(h *Compute, p plan) *computeReconciler {
	return &computeReconciler{reconciler: reconciler{Host: &h.Host, plan: p}, agent: h}
}

func someHypervisor() hypervisor {
	secrets := map[string]string{}
	for _, name := range hostSecrets() {
		secrets[name] = "secret " + name
	}
	return hypervisor{plan: &plan{spec: spec.OpenStack{}.Defaults(), node: "controller-0", address: "10.0.0.2",
		secrets: secrets}, deviceSet: &deviceSet{}, reserved: 3072}
}

// TestHypervisor checks that all that a unit is handed and reads is written, that no file has two writers on a host
// that is controller too and that secrets are in files of root's only.
func TestHypervisor(t *testing.T) {
	p := someHypervisor()
	there := map[string]int{caFile: 1}
	for _, f := range append(p.files(), predictControlPlane(p.plan).files()...) {
		there[f.Path]++
		for name, secret := range p.secrets {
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
	for _, u := range p.units() {
		for _, path := range u.unit().Inputs() {
			if there[path] == 0 {
				t.Errorf("%s reads /%s, which nobody writes", u.name, path)
			}
		}
		for _, line := range []string{"NoNewPrivileges=yes", "CapabilityBoundingSet="} {
			if !strings.Contains(u.unit().File().Text, line) {
				t.Errorf("%s lacks %s", u.name, line)
			}
		}
		if strings.Contains(u.unit().File().Text, "User=") != (u.user != "root") {
			t.Errorf("%s is not %s's", u.name, u.user)
		}
	}
}

// TestFacts has what the machine is decide how machines and packets run.
func TestFacts(t *testing.T) {
	text := func(p hypervisor) (out string) {
		for _, f := range p.files() {
			out += f.Text
		}
		return out
	}
	poor, rich := someHypervisor(), someHypervisor()
	rich.kvm, rich.kernelDatapath = true, true
	for _, test := range []struct {
		plan hypervisor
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
	for _, f := range someHypervisor().files() {
		files[filepath.Base(f.Path)] = f.Text
	}
	for name, want := range map[string]string{
		unitSwitch:          "LimitNOFILE=65536\n",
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
	b := reconcilerOf(&Compute{Host: Host{Root: root, Machine: &machine{}}}, plan{})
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
		c := controller().Config
		c.Kubernetes, c.Memory.Machines, c.CPU = test.kubernetes, test.machines,
			spec.CPUAllocation{Platform: test.platform, Machines: test.own}
		if reserved, cpus, err := b.allocate(c); reserved != test.reserved || cpus != test.cpus || err != nil {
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
	b := reconcilerOf(&Compute{Host: Host{Root: t.TempDir(), Machine: &machine{},
		Storage: func(*spec.Config, int64) int64 { return 4 << 30 }}}, plan{})
	if reserved, _, err := b.allocate(controller().Config); err != nil || reserved != 3072+3072 {
		t.Errorf("%d MiB of memory are kept, %v", reserved, err)
	}
}

// TestWanted tells where virtual machines run.
func TestWanted(t *testing.T) {
	desired := &spec.Config{Shared: spec.Shared{Components: spec.Components{OpenStack: &spec.OpenStack{}}}}
	for personality, want := range map[api.Personality]bool{"controller": false, "all-in-one": true, "worker": false,
		"storage": false, "witness": false} {
		h := &Compute{Placed: personality.RunsControlPlane, RunsWorkloads: personality.RunsWorkloads(),
			Host: Host{Machine: &machine{}, Keys: keep{}}}
		if h.Wanted(desired) != want || h.Wanted(&spec.Config{}) {
			t.Errorf("%s: wanted is not %v", personality, want)
		}
	}
}

// TestComputeKeys keeps of the site's secrets what such a host needs, then writes its settings, and takes them away.
func TestComputeKeys(t *testing.T) {
	a, have := Authority{Signer: componenttest.NewSigner(t)}, component.Secrets{}
	if _, err := a.EnsureSecrets(have, site(), time.Now()); err != nil {
		t.Fatal(err)
	}
	keys := keep{}
	h := &Compute{Placed: placed, RunsWorkloads: true, Host: Host{Root: t.TempDir(),
		Machine: &machine{running: map[string]time.Time{}}, Keys: keys, Node: "controller-0", Now: time.Now,
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			return a.Issue(have, controller(), &join, time.Now())
		}}}
	config := controller().Config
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
	if err := json.Unmarshal(keys[secretsFile], &kept); err != nil || len(kept) != len(hostSecrets()) {
		t.Errorf("kept %d secrets: %v", len(kept), err)
	}
	if _, err := os.Stat(filepath.Join(h.Root, runDir, "nova-compute.conf")); err != nil {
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
	b := reconcilerOf(&Compute{Host: Host{Keys: keep{"ca.crt": []byte(s.RootPEM())}, Now: time.Now,
		Dial: func(context.Context, string, string) (net.Conn, error) { return net.Dial("tcp", address) }}},
		plan{node: "controller-0", address: "10.0.0.2", secrets: map[string]string{userSecret("nova"): "word"}})
	b.user = "nova"
	b.project = "service"
	if err := b.hasConductor(t.Context()); err != nil {
		t.Error(err)
	}
	for name, test := range map[string]struct {
		asks func(context.Context) error
		then string
	}{
		"/v2.0/agents": {b.hasNetwork, strings.ReplaceAll(answers["/v2.0/agents"], "false", "true")},
		"/v2.1/os-hypervisors/detail": {
			b.hasHypervisor, strings.ReplaceAll(answers["/v2.1/os-hypervisors/detail"], "other", "controller-0"),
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

func placed() bool { return true }
