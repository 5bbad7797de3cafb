package kubernetes

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
	"roost/builder/recipe"
	"roost/images"
	"roost/recipes"
)

func writeFiles(t *testing.T, root string, files map[string]string) {
	t.Helper()
	for path, text := range files {
		if err := (component.File{Path: path, Mode: 0o644, Text: text}).Write(root); err != nil {
			t.Fatal(err)
		}
	}
}

func rendered(t *testing.T, h *Agent, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(h.Root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// TestProtectionByDefault protects a new cluster from its first start, and one without the marker only by its setting.
func TestProtectionByDefault(t *testing.T) {
	for _, test := range []struct {
		old     bool
		setting *bool
		want    bool
	}{{false, nil, true}, {true, nil, false}, {true, new(true), true}, {false, new(false), false}} {
		h, _, c := newHostOf(t)
		follow(t, h)
		if test.old {
			delete(c.secrets, protectionMarker)
			if added, err := (Authority{}).EnsureSecrets(c.secrets, testSite(), h.Now()); added || err != nil {
				t.Fatal(added, err)
			}
		}
		if err := ensure(t, h, configured(spec.Kubernetes{ProtectHosts: test.setting})); err != nil {
			t.Fatal(err)
		}
		for path, text := range map[string]string{
			runDir + "/kubelet.yaml":      `"memory": "2048Mi"`,
			validatingDir + "/roost.yaml": `["Deny"]`,
			mutatingDir + "/roost.yaml":   `"true && `,
		} {
			if strings.Contains(rendered(t, h, path), text) != test.want {
				t.Errorf("%+v: %s has %s: %v", test, path, text, !test.want)
			}
		}
	}
}

// TestPodLimits reserves memory and PIDs on a host with 16 GiB.
func TestPodLimits(t *testing.T) {
	reserve := func(memory string) *spec.Kubelet {
		return &spec.Kubelet{SystemReserved: &spec.SystemReserved{Memory: memory}, PodPidsLimit: 500}
	}
	for _, test := range []struct {
		off, worker, vms bool
		ceph             int64 // MiB
		kubelet          *spec.Kubelet
		want             string
	}{
		{want: `[{"memory":"2048Mi","pid":"16000"},16384]`},
		{worker: true, want: `[{"memory":"1024Mi","pid":"16000"},16384]`},
		{ceph: 4096, want: `[{"memory":"6144Mi","pid":"16000"},16384]`},
		{ceph: 15000, want: `[{"memory":"8192Mi","pid":"16000"},16384]`},
		{vms: true, want: `[{"memory":"9728Mi","pid":"16000"},16384]`},
		{off: true, want: `[{"pid":"16000"},null]`},
		{off: true, kubelet: reserve("3Gi"), want: `[{"memory":"3072Mi","pid":"16000"},500]`},
		{kubelet: reserve("512Mi"), want: `[{"memory":"512Mi","pid":"16000"},500]`},
		{kubelet: reserve("64Gi"), want: `[{"memory":"12288Mi","pid":"16000"},500]`},
		{vms: true, kubelet: reserve("1Gi"), want: `[{"memory":"9728Mi","pid":"16000"},500]`},
	} {
		h, _ := newHost(t)
		writeFiles(t, h.Root, map[string]string{
			"proc/sys/kernel/pid_max": "4194304\n", "proc/sys/kernel/threads-max": "128000\n",
		})
		h.Storage = func(*spec.Config, int64) int64 { return test.ceph << 20 }
		if test.worker {
			h.Store = nil
		}
		config := configured(spec.Kubernetes{ProtectHosts: new(!test.off), Kubelet: test.kubelet})
		h.RunsWorkloads = test.vms
		if test.vms {
			config.OpenStack = &spec.OpenStack{}
		}
		p, err := h.plan(config)
		got, _ := json.Marshal([]any{p.kubelet()["systemReserved"], p.kubelet()["podPidsLimit"]})
		if err != nil || string(got) != test.want {
			t.Errorf("%+v: got %s, %v", test, got, err)
		}
	}
}

// TestFilling raises the alarm for the scarcer resource, and not for page cache or without limits.
func TestFilling(t *testing.T) {
	for _, test := range []struct{ memoryMax, cache, pids, want string }{
		{"1000", "50", "10", "the pods of worker-0 use 90 % of their memory"},
		{"1000", "50", "97", "the pods of worker-0 use 97 % of their process IDs"},
		{"1000", "400", "10", ""},
		{"max", "0", "10", ""},
	} {
		h := &Agent{Root: t.TempDir()}
		f := collect()
		writeFiles(t, filepath.Join(h.Root, podsCgroup), map[string]string{
			"memory.current": "950\n", "memory.max": test.memoryMax + "\n", "pids.current": test.pids + "\n",
			"pids.max": "100\n", "memory.stat": "anon 1\ninactive_file " + test.cache + "\nactive_file 2\n",
		})
		err := h.findFilling(t.Context(), nil, f)
		got := componenttest.Lines(t, f.Conditions())
		if err != nil || len(f.Conditions()) != min(len(test.want), 1) || !strings.Contains(got, test.want) {
			t.Errorf("%+v: got %q, %v", test, got, err)
		}
	}
}

// TestPodFilling names the pod that approaches its own limit, in each QoS class.
func TestPodFilling(t *testing.T) {
	for _, slice := range []string{"kubepods-pod1_a", "kubepods-burstable.slice/kubepods-burstable-pod1_a"} {
		for pids, want := range map[string]string{"80": "", "90": "pod shop/web-0 on worker-0 uses 90 % of its"} {
			h := &Agent{Root: t.TempDir()}
			f := collect()
			writeFiles(t, h.Root, map[string]string{"var/log/pods/shop_web-0_1-a/web/0.log": ""})
			writeFiles(t, filepath.Join(h.Root, podsCgroup), map[string]string{
				"pids.current": "600\n", "pids.max": "1000\n",
				slice + ".slice/pids.current": pids + "\n", slice + ".slice/pids.max": "100\n",
				"kubepods-pod2.slice/pids.current": "500\n", "kubepods-pod2.slice/pids.max": "max\n",
			})
			err := h.findFilling(t.Context(), nil, f)
			got := componenttest.Lines(t, f.Conditions())
			if err != nil || len(f.Conditions()) != min(len(want), 1) || !strings.Contains(got, want) {
				t.Errorf("%s with %s: got %q, %v", slice, pids, got, err)
			}
		}
	}
}

// TestLoopbackPorts keeps pods from the ports at which a host reaches its store or its API proxy. Ranges are free,
// because the kernel chooses from them.
func TestLoopbackPorts(t *testing.T) {
	h, _ := newHost(t)
	h.Image = append(h.Image, images.Component{Name: "own", Ports: []images.Port{
		{Number: 2379, Protocol: "tcp", Local: true}, {Number: 32768, Last: 60999, Protocol: "tcp", Local: true},
	}})
	p, err := h.plan(wanted())
	if err != nil {
		t.Fatal(err)
	}
	services, pods, _ := strings.Cut(p.policyFiles()[0].Text, "roost-pod-ports")
	if strings.Contains(services, "2379") || !strings.Contains(pods, "[2379, 2379]") ||
		strings.Contains(pods, "32768") {
		t.Errorf("the policies are\n%s%s", services, pods)
	}
}

// TestTakenPorts protects the ports of the components that the site runs, and only with an API server that can.
func TestTakenPorts(t *testing.T) {
	h, _ := newHost(t)
	tcp := func(first, last int) []images.Port {
		return []images.Port{{Number: first, Last: last, Protocol: "tcp"}}
	}
	h.Image = append(h.Image,
		images.Component{Name: "own", Ports: append(tcp(25, 0),
			images.Port{Number: 2379, Protocol: "tcp", Local: true})},
		images.Component{Name: "ceph", Ports: tcp(6800, 7568)},
		images.Component{Name: "openstack-controller", Ports: tcp(5000, 0)},
		images.Component{Name: ingressPart, Ports: tcp(80, 0)})
	all := wanted()
	all.Ceph = &spec.Ceph{}
	all.OpenStack = &spec.OpenStack{}
	for want, c := range map[string]*spec.Config{
		"[25, 25], [6800, 7568], [5000, 5000], [80, 80]": all,
		"[25, 25]": configured(spec.Kubernetes{Disable: []string{spec.AddonIngress}}),
	} {
		p, err := h.plan(c)
		want = `[8069, 8069], ` + want + `]), 'UDP': dyn([[67, 67], `
		if err != nil || !strings.Contains(p.policyFiles()[0].Text, want) {
			t.Errorf("got %s, %v; want %s", portRanges(p.takenPorts), err, want)
		}
	}
	h.Image[0].Version = "1.36.2"
	if p, err := h.plan(all); err != nil || len(p.admission()["plugins"].([]any)) != 1 {
		t.Errorf("Kubernetes 1.36 gets %v, %v", p.admission(), err)
	}
}

// TestPlatformPorts compares them with the ports of the recipe that has no component.
func TestPlatformPorts(t *testing.T) {
	r, err := recipe.Loader{Shipped: recipes.FS()}.Load("roost:edge.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var want, loopback []images.Port
	for _, p := range r.Ports {
		if p.Local {
			loopback = append(loopback, images.Port{Number: p.Number, Protocol: p.Protocol})
		}
		for n := p.Number; n <= max(p.Number, p.Last) && !p.Local; n++ {
			want = append(want, images.Port{Number: n, Protocol: p.Protocol})
		}
	}
	slices.SortStableFunc(want, func(a, b images.Port) int { return strings.Compare(a.Protocol, b.Protocol) })
	if !slices.Equal(platformLoopbackPorts(), loopback) {
		t.Errorf("the loopback interface has the ports %v", loopback)
	}
	protected := plan{protection: protection{protected: true}}
	if got := protected.balancerPorts(); !slices.Equal(got, want) || len(plan{}.balancerPorts()) > 0 {
		t.Errorf("got %v, want %v, and none without protection", got, want)
	}
}
