package kubernetes

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/component/componenttest"
	"roost/appliance/component/kubernetes/ingress"
	"roost/appliance/component/kubernetes/kube/kubetest"
	"roost/appliance/spec"
	"roost/images"
)

// TestPoolBesideDashboard follows a host of the recipe all-in-one, whose image declares port 443.
func TestPoolBesideDashboard(t *testing.T) {
	h, m, c := newHostOf(t)
	follow(t, h)
	h.Image = append(h.Image, images.Component{Name: poolPart}, images.Component{
		Name: "openstack-controller", Ports: []images.Port{{Number: 443, Protocol: "tcp", Unit: "front.service"}},
	})
	const class = "/apis/networking.k8s.io/v1/ingressclasses/roost"
	status := func(name string) string { return c.get("/api/v1/namespaces/a/services/" + name + "/status") }
	c.put("/api/v1/nodes", `{"items":[{"metadata":{"name":"one"},"status":{
		"conditions":[{"type":"Ready","status":"True"}],"addresses":[{"type":"InternalIP","address":"10.77.0.2"}]}}]}`)
	c.put("/api/v1/services", `{"items":[`+kubetest.PoolService("a", "", "")+","+kubetest.PoolService("b", "", "")+`]}`)
	c.put("/apis/networking.k8s.io/v1/ingresses",
		`{"items":[{"metadata":{"namespace":"a","name":"one"},"spec":{"ingressClassName":"roost"}}]}`)
	c.put("/api/v1/secrets", `{"items":[]}`)
	config := wanted()
	reconcile := func(what, want string) {
		t.Helper()
		if err := ensure(t, h, config); err != nil || !strings.Contains(status("a"), want) {
			t.Fatalf("%s: %v, the service has %s", what, err, status("a"))
		}
		if runs := !m.started[ingress.Unit].IsZero(); runs != (config.Kubernetes.LoadBalancerPool != "") {
			t.Errorf("%s: HAProxy runs: %v", what, runs)
		}
	}
	reconcile("without OpenStack", `"ip":"10.77.0.2"`)
	config.OpenStack = &spec.OpenStack{}
	reconcile("with OpenStack", "in use by the host")
	if c.get(class) != "" {
		t.Error("the cluster has a default ingress class without a pool")
	}

	config.Kubernetes.LoadBalancerPool = "10.77.0.40-10.77.0.41"
	reconcile("with a pool", `"ip":"10.77.0.41"`)
	text, err := os.ReadFile(filepath.Join(m.root, ingressConf))
	address := c.get("/apis/networking.k8s.io/v1/namespaces/a/ingresses/one/status")
	if !strings.Contains(string(text), "bind 10.77.0.40:10443 transparent ssl") || c.get(class) == "" ||
		!strings.Contains(address, `"ip":"10.77.0.40"`) {
		t.Errorf("the ingress has %s, %v:\n%s", address, err, text)
	}
	c.put("/api/v1/services", `{"items":[`+status("a")+","+status("b")+`]}`)
	f := collect()
	err = h.onServer(checkServices)(t.Context(), config, f)
	const exhausted = "the pool 10.77.0.40-10.77.0.41 is exhausted; enlarge"
	if got := componenttest.Lines(t, f.Conditions()); !strings.Contains(got, "service b in a: "+exhausted) ||
		!strings.Contains(c.get("/api/v1/namespaces/a/events/b.load-balancer"), exhausted) {
		t.Errorf("an exhausted pool raises %q, %v", got, err)
	}

	c.put(class, `{"metadata":{"managedFields":[{"manager":"roost"}]}}`)
	c.put("/api/v1/services", `{"items":[`+kubetest.PoolService("a", "10.77.0.41+", "")+`]}`)
	config.Kubernetes.LoadBalancerPool = ""
	config.OpenStack = nil
	reconcile("without the pool", `"ip":"10.77.0.2"`)
	if !slices.Contains(c.changes, "DELETE "+class+" ") ||
		!strings.HasSuffix(m.program, "delete table "+poolTable+"\n") {
		t.Errorf("the class or the table remains: %q, %s", c.changes, m.program)
	}
}

// TestNodePorts answer at the site's address in a new cluster. An old one opens no port until it is configured.
func TestNodePorts(t *testing.T) {
	for _, test := range []struct {
		old     bool
		setting string
		open    bool
	}{{false, "", true}, {false, "primary", false}, {true, "", false}, {true, "all", true}} {
		h, m, c := newHostOf(t)
		follow(t, h)
		if test.old {
			delete(c.secrets, protectionMarker)
		}
		config := wanted()
		config.Kubernetes.NodePortAddresses = test.setting
		if err := ensure(t, h, config); err != nil {
			t.Fatal(err)
		}
		text, err := os.ReadFile(filepath.Join(m.root, runDir, "kube-proxy.yaml"))
		if err != nil || strings.Contains(string(text), "0.0.0.0/0") != test.open {
			t.Errorf("%+v: %v\n%s", test, err, text)
		}
		config.SiteAddresses = []string{"10.77.0.100/24"}
		if p, err := h.plan(config); err != nil || (p.siteAddress() != "") != test.open {
			t.Errorf("%+v: the only server publishes the site's address %q, %v", test, p.siteAddress(), err)
		}
	}
}

// TestPoolFilter loads the table in a network namespace. The dashboard keeps port 443 of the host's own address, even
// if a DHCP server has leased it one of the pool.
func TestPoolFilter(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	runtime.LockOSThread() // for good: the thread ends with this test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	p := plan{spec: spec.Kubernetes{LoadBalancerPool: kubetest.Pool}, exposure: exposure{ingressAddress: "10.77.0.40"}}
	p.address = "10.77.0.42"
	setup := exec.Command("sh", "-ec",
		"ip link set lo up; for n in 2 40 41 42; do ip address add 10.77.0.$n/32 dev lo; done; nft -f -")
	setup.Stdin = strings.NewReader(p.poolFilter())
	if out, err := setup.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for address, name := range map[string]string{":443": "dashboard", ":22": "ssh", "10.77.0.40:10443": "ingress"} {
		l, err := net.Listen("tcp4", address)
		if err != nil {
			t.Fatal(err)
		}
		context.AfterFunc(t.Context(), func() { l.Close() })
		go func() {
			for c, err := l.Accept(); err == nil; c, err = l.Accept() {
				fmt.Fprint(c, name)
				c.Close()
			}
		}()
	}
	for address, want := range map[string]string{
		"10.77.0.2:443": "dashboard", "10.77.0.2:22": "ssh", "10.77.0.40:443": "ingress",
		"10.77.0.40:22": "", "10.77.0.40:10443": "", "10.77.0.41:443": "", "10.77.0.42:22": "ssh",
	} {
		var got []byte
		c, err := net.DialTimeout("tcp4", address, time.Minute)
		if err == nil {
			got, err = io.ReadAll(c)
			c.Close()
		}
		if string(got) != want {
			t.Errorf("%s: got %q, %v", address, got, err)
		}
	}
}
