package networkpolicy

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/appliance/component/kubernetes/kube"
)

// leaseOf is what libcni keeps of a pod of this node.
func leaseOf(name, address string) string {
	return fmt.Sprintf(`{"kind":"cniCacheV1","containerId":"c1","networkName":"roost","ifName":"eth0",
		"cniArgs":[["IgnoreUnknown","1"],["K8S_POD_NAMESPACE","shop"],["K8S_POD_NAME",%q]],
		"result":{"cniVersion":"1.0.0","ips":[{"address":%q,"gateway":"10.244.0.1","interface":1}]}}`, name, address+"/24")
}

func giveLease(t *testing.T, dir, file, text string, age time.Duration) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(dir, file)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, time.Time{}, time.Now().Add(-age)); err != nil {
		t.Fatal(err)
	}
}

// TestLeases takes the newest address of a pod, and nothing of other networks.
func TestLeases(t *testing.T) {
	dir := t.TempDir()
	giveLease(t, dir, "b", leaseOf("web", "10.244.0.7"), time.Minute)
	giveLease(t, dir, "a", leaseOf("web", "10.244.0.2"), time.Hour) // a lease from before a restart
	giveLease(t, dir, "c", strings.ReplaceAll(leaseOf("db", "10.0.0.7"), `"roost"`, `"other"`), 0)
	giveLease(t, dir, "d", "{", 0)
	if got := fmt.Sprint(leases(dir)); got != "map[shop/web:10.244.0.7]" {
		t.Errorf("got %s", got)
	}
	if got := leases(filepath.Join(dir, "none")); got != nil {
		t.Errorf("got %v of nothing", got)
	}
}

// FuzzLease takes no address that is none.
func FuzzLease(f *testing.F) {
	f.Add([]byte(leaseOf("web", "10.244.0.7")))
	f.Add([]byte(leaseOf("web", "fd00::7")))
	f.Fuzz(func(t *testing.T, text []byte) {
		if pod, address := parseLease(text); pod != "" && strings.Trim(address, "0123456789.") != "" {
			t.Errorf("%s has %q", pod, address)
		}
	})
}

// TestLocate follows what this host knows of its pods where the API is behind.
func TestLocate(t *testing.T) {
	w, err := parseWorld(`kind: Pod
metadata: {namespace: shop, name: new}
spec: {nodeName: one}
---
kind: Pod
metadata: {namespace: shop, name: restarted}
spec: {nodeName: one}
status: {podIP: 10.244.0.2}
---
kind: Pod
metadata: {namespace: shop, name: far}
spec: {nodeName: two}
`)
	if err != nil {
		t.Fatal(err)
	}
	if !w.locate(nil) || w.pods["shop/restarted"].Status.PodIP != "10.244.0.2" {
		t.Errorf("without a lease: %+v", w.pods)
	}
	if !w.locate(map[string]string{"shop/new": "10.244.0.2"}) {
		t.Error("the pod whose former address another has now is not waited for")
	}
	if w.pods["shop/new"].Status.PodIP != "10.244.0.2" || w.pods["shop/restarted"].Status.PodIP != "" {
		t.Errorf("got %+v", w.pods)
	}
	if w.locate(map[string]string{"shop/new": "10.244.0.2", "shop/restarted": "10.244.0.3"}) {
		t.Error("all pods have an address")
	}
}

// TestJudgedAtOnce has a pod start whose address the API does not tell: its rules come with its lease.
func TestJudgedAtOnce(t *testing.T) {
	items := map[string]string{
		"/api/v1/pods":       `{"metadata":{"namespace":"shop","name":"web"},"spec":{"nodeName":"one"},"status":{"phase":"Pending"}}`,
		"/api/v1/namespaces": `{"metadata":{"name":"shop"}}`,
		"/apis/networking.k8s.io/v1/networkpolicies": `{"metadata":{"namespace":"shop","name":"deny"},"spec":{"podSelector":{},"policyTypes":["Egress"]}}`,
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("watch") != "" {
			w.(http.Flusher).Flush()
			<-r.Context().Done()
			return
		}
		fmt.Fprintf(w, `{"metadata":{"resourceVersion":"1"},"items":[%s]}`, items[r.URL.Path])
	}))
	defer server.Close()
	m := &firewall{loads: make(chan string, 9)}
	e := &Enforcer{Root: t.TempDir(), Firewall: m, Log: slog.New(slog.DiscardHandler)}
	e.SetTarget(
		&Target{API: kube.NewClient(server.URL, server.Client().Transport),
			Node: "one", Network: "10.244.0.0/16", Key: "k"},
	)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- e.Run(ctx) }()
	defer func() {
		cancel()
		server.CloseClientConnections()
		<-ended
	}()
	if first := <-m.loads; !strings.Contains(first, `iifname "veth*" drop`) || strings.Contains(first, "oifname") {
		t.Errorf("before the pod has an address: %s", first)
	}
	giveLease(t, filepath.Join(e.Root, resultsDir), "roost-c1-eth0", leaseOf("web", "10.244.0.7"), 0)
	second := <-m.loads
	for _, part := range []string{"chain out_10.244.0.7", `iifname "veth*" ip saddr != { 10.244.0.7 } drop`} {
		if !strings.Contains(second, part) {
			t.Errorf("with an address, %q is not in %s", part, second)
		}
	}
}

// firewall hands over what it is to load.
type firewall struct{ loads chan string }

func (f *firewall) Load(_ context.Context, program string) error { f.loads <- program; return nil }
func (f *firewall) HasTable(context.Context, string) error       { return nil }

// TestFirstPacket has the kernel judge: a pod that is not judged yet neither sends nor receives, one that is judged
// does as its policy says, and the host reaches both.
func TestFirstPacket(t *testing.T) {
	for _, tool := range []string{"unshare", "nsenter", "ip", "nft", "timeout", "bash"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("needs ", tool)
		}
	}
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces")
	}
	const objects = `kind: Pod
metadata: {namespace: shop, name: free}
spec: {nodeName: one}
status: {podIP: 10.244.0.2}
---
kind: Pod
metadata: {namespace: shop, name: closed, labels: {app: closed}}
spec: {nodeName: one}
status: {podIP: 10.244.0.3}
---
kind: NetworkPolicy
metadata: {namespace: shop, name: deny}
spec: {podSelector: {matchLabels: {app: closed}}, policyTypes: [Ingress, Egress]}
`
	w, err := parseWorld(objects)
	if err != nil {
		t.Fatal(err)
	}
	rules := filepath.Join(t.TempDir(), "rules")
	if err := os.WriteFile(rules, []byte(w.ruleset()), 0o644); err != nil {
		t.Fatal(err)
	}
	// Pods as the plugin ptp makes them; .2 may all, .3 nothing, .4 is new; 10.9.0.2 is beyond the node.
	script := `set -e
sysctl -qw net.ipv4.ip_forward=1 || echo 1 >/proc/sys/net/ipv4/ip_forward
ip link set lo up
join() { # name on the host, address, gateway
	unshare --net sleep 60 & pid=$!
	until [ "$(readlink /proc/$pid/ns/net)" != "$(readlink /proc/self/ns/net)" ]; do :; done
	ip link add "$1" type veth peer name eth0 netns $pid
	ip addr add "$3/32" dev "$1"; ip link set "$1" up; ip route add "$2/32" dev "$1"
	nsenter -t $pid -n bash -ec "ip link set lo up; ip addr add $2/32 dev eth0; ip link set eth0 up
		ip route add $3/32 dev eth0; ip route add default via $3"
	eval "pid_${2//./_}=$pid"; pids="$pids $pid"
}
trap 'kill $pids' EXIT
join veth2 10.244.0.2 10.244.0.1; join veth3 10.244.0.3 10.244.0.1; join veth4 10.244.0.4 10.244.0.1; join uplink 10.9.0.2 10.9.0.1
nft -f - <"$1"
reach() { # a closed port refuses, which is an answer
	timeout 1 bash -c "</dev/tcp/$2/9" 2>&1 | grep -q refused && echo "$1 $2 passes" || echo "$1 $2 stops"
}
export -f reach
try() { eval "p=\$pid_${1//./_}"; nsenter -t $p -n bash -c "reach $1 $2"; }
for to in 10.9.0.2 10.244.0.2 10.244.0.3 10.244.0.4 10.244.0.1; do
	for from in 10.9.0.2 10.244.0.2 10.244.0.3 10.244.0.4; do [ $from = $to ] || try $from $to; done
done
for to in 10.244.0.2 10.244.0.3 10.244.0.4; do reach host $to; done
`
	out, err := exec.CommandContext(t.Context(), "unshare", "--net", "bash", "-c", script,
		"bash", rules).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	free := map[string]bool{"10.9.0.2": true, "10.244.0.2": true, "10.244.0.1": true}
	seen := 0
	for line := range strings.Lines(string(out)) {
		f := strings.Fields(line)
		want := f[0] == "host" || f[1] == "10.244.0.1" || free[f[0]] && free[f[1]]
		seen++
		if (f[2] == "passes") != want {
			t.Errorf("%s", line)
		}
	}
	if seen != 19 {
		t.Errorf("%d packets judged: %s", seen, out)
	}
}
