package released

import (
	"crypto/x509"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/linux"
	"roost/appliance/manager/config"
	"roost/appliance/spec"
)

// later is when the hosts' certificates are due for renewal.
var later = stored.Add(62 * 24 * time.Hour)

var hostsDir = flag.String("hosts", "", "directory in which TestHosts leaves its result instead of comparing it")

// TestHosts changes the state partitions of the first released version's hosts as today's daemon does: the site gets
// another configuration, the certificates are renewed, a controller is retired, the worker is renamed and rolled back
// to the release before. The result must be what testdata/hosts.tar.zst holds, which the first released version has
// read: testdata/hosts.json is what it found there, as testdata/hosts_first.txt says.
//
// With -hosts DIR the test leaves the result in DIR, for
//
//	tar -C DIR --sort=name --owner=0 --group=0 --numeric-owner --zstd -cf testdata/hosts.tar.zst .
func TestHosts(t *testing.T) {
	dir := unpack(t)
	changeHosts(t, dir)
	if *hostsDir != "" {
		for _, part := range hostParts {
			if err := os.CopyFS(filepath.Join(*hostsDir, part), os.DirFS(filepath.Join(dir, part))); err != nil {
				t.Fatal(err)
			}
		}
		return
	}
	known := unpackFile(t, "hosts.tar.zst")
	for _, part := range hostParts {
		entries, err := os.ReadDir(filepath.Join(known, part))
		if err != nil {
			t.Fatal(err)
		}
		for _, entry := range entries {
			name := filepath.Join(part, entry.Name())
			sameForm(t, name, readFile(t, filepath.Join(known, name)), readFile(t, filepath.Join(dir, name)))
		}
	}
	checkFound(t, known)
}

// checkFound compares what the first released version found on the hosts with what is there.
func checkFound(t *testing.T, known string) {
	t.Helper()
	var found map[string]struct {
		Caller, Hostname, Early string
		Config                  map[string]any
		Software                api.Software
	}
	if err := json.Unmarshal(readFile(t, "testdata/hosts.json"), &found); err != nil {
		t.Fatal(err)
	}
	for name, hostname := range map[string]string{"controller": "controller-0", "worker": "gateway-1"} {
		has, id := found[name], identity(t, filepath.Join(known, name))
		if has.Hostname != hostname || has.Early != hostname || has.Caller != "node "+id.Assignment.Host {
			t.Errorf("%s was started as %+v", name, has)
		}
		state := linux.ReadOnly(filepath.Join(known, name, "state"))
		committed, err := config.Committed(state.Read)
		if err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(committed)
		if err != nil {
			t.Fatal(err)
		}
		for _, difference := range lost(".config", has.Config, decode(t, text)) {
			t.Errorf("%s: %s", name, difference)
		}
	}
	software := found["worker"].Software
	if software.Running.Version != "1.1" || software.Phase != "rolled-back" || len(software.Failures) != 1 {
		t.Errorf("the worker was rolled back to %+v", software)
	}
}

// hostParts are what changes on the hosts. Beside it the worker has its disk, whose content stays.
var hostParts = []string{"controller/identity", "controller/state", "worker/identity", "worker/state", "worker/esp"}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// sameForm compares a file with the one that the first released version has read. Times, revisions, ids and the bytes
// of certificates differ with every run.
func sameForm(t *testing.T, name string, then, now []byte) {
	t.Helper()
	switch {
	case strings.HasSuffix(name, ".json"):
		for _, difference := range lost("", decode(t, then), decode(t, now)) {
			if !strings.HasPrefix(difference, ".since ") && !strings.HasPrefix(difference, ".rollback ") {
				t.Errorf("%s: %s", name, difference)
			}
		}
	case strings.HasSuffix(name, "node.crt"):
		a, err := certificate.ParseChain(then)
		b, wrong := certificate.ParseChain(now)
		same := func(a, b *x509.Certificate) bool {
			return a.Subject.String() == b.Subject.String() && slices.Equal(a.RawSubjectPublicKeyInfo,
				b.RawSubjectPublicKeyInfo)
		}
		if err != nil || wrong != nil || !slices.EqualFunc(a, b, same) {
			t.Errorf("%s is not a chain of the same keys and names", name)
		}
	case string(then) != string(now):
		t.Errorf("%s is another", name)
	}
}

// changeHosts runs the site of the first released version, and on each host what changes its state.
func changeHosts(t *testing.T, dir string) {
	t.Helper()
	began := time.Now()
	now := func() time.Time { return later.Add(time.Since(began)) }
	retireOne(t, filepath.Join(dir, "controller", "control"))
	site := serveAt(t, dir, now)
	controller, worker := openDaemon(t, filepath.Join(dir, "controller"), now),
		openDaemon(t, filepath.Join(dir, "worker"), now)
	hosts := []*daemon{controller, worker}
	for _, h := range hosts {
		hardware, err := site.Inventory(t.Context(), h.identity.Assignment.Name)
		if err != nil {
			t.Fatal(err)
		}
		h.start(t, site.URL(), hardware)
	}
	want, err := site.SiteConfig(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	want.DNS, want.NTP = []string{"10.77.0.53"}, []string{"10.77.0.1"}
	want.Kubernetes = &spec.Kubernetes{Registries: []spec.Registry{{Name: "registry.example", PlainHTTP: true}}}
	if _, err := site.ConfigureSite(t.Context(), want); err != nil {
		t.Fatal(err)
	}
	for _, h := range hosts {
		h.await(t, "cannot use the site's configuration", func(r *api.Report) bool {
			c, err := config.Committed(h.state.Read)
			return err == nil && slices.Equal(c.NTP, want.NTP) && r.Config == c.Revision
		})
		h.await(t, "has no new certificate", func(*api.Report) bool {
			own, err := h.identity.Certificate()
			return err == nil && own.Leaf.NotAfter.After(later.Add(30*24*time.Hour))
		})
	}
	if _, err := site.Rollback(t.Context(), "worker-0", false); err != nil {
		t.Fatal(err)
	}
	select {
	case <-worker.rebooted:
	case <-time.After(time.Minute):
		t.Fatalf("the worker does not roll back: %+v", worker.engine.Status())
	}
	controller.stop()
	worker.stop()
	worker.rename(t, "gateway-1")
	worker.saveESP(t, filepath.Join(dir, "worker", "esp"))
}
