package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/client"
)

// siteWithComponents returns the responses of a site that runs all components, by path.
func siteWithComponents() map[string]string {
	return map[string]string{
		"/v1/site": "{}",
		"/v1/hosts": `{"items": [{"name": "c1",
			"components": [{"name": "ceph"}, {"name": "kubernetes"}, {"name": "openstack-compute"}]}]}`,
		"/v1/workloads": `{"items": [{"name": "of-another-project"}],
			"sources": [{"kind": "pod", "error": "it hangs"}]}`,
		"/v1/components/ceph/inspection": `{"files": [{"name": "status.txt", "text": "HEALTH_WARN password=hunter2"},
			{"name": "osd-df.txt", "error": "no manager"}, {"name": "../site.json", "text": "misplaced"}]}`,
		"/v1/components/kubernetes/inspection": `{"files": [
			{"name": "events.json", "json": [{"message": "probe failed: token=hunter2"}], "error": "it was cut"}]}`,
		"/v1/vms":           `{"items": [{"id": "1", "name": "till"}, {"id": "2", "name": "gone"}, {"name": "new"}]}`,
		"/v1/vms/1":         `{"id": "1", "name": "till", "fault": "No valid host", "disks": [{"name": "sda"}]}`,
		"/v1/vm-operations": `{"items": [{"action": "create VM"}]}`,
	}
}

// startAsSite starts a server with the name of a controller, and returns its certificate.
func startAsSite(t *testing.T, server *httptest.Server) []byte {
	t.Helper()
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		DNSNames: []string{client.ServerName}, NotBefore: time.Now(), NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	server.TLS = &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}}
	server.StartTLS()
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

// bundleOf returns the files of a bundle. The site has no other routes than those of its responses.
func bundleOf(t *testing.T, responses map[string]string) map[string]string {
	t.Helper()
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		text, found := responses[r.URL.Path]
		if !found {
			w.WriteHeader(http.StatusNotFound)
			text = `{"kind": "not-found", "detail": "it is unavailable"}`
		}
		fmt.Fprint(w, text)
	}))
	root := startAsSite(t, server)
	defer server.Close()
	site, err := client.New(client.Config{URL: server.URL, Root: root})
	if err != nil {
		t.Fatal(err)
	}
	defer site.Close()
	var packed bytes.Buffer
	if _, err := (&Collector{Site: site, Now: time.Now}).Write(t.Context(), &packed); err != nil {
		t.Fatal(err)
	}
	plain, err := gzip.NewReader(&packed)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	archive := tar.NewReader(plain)
	for header, err := archive.Next(); err == nil; header, err = archive.Next() {
		text, _ := io.ReadAll(archive)
		files[strings.TrimPrefix(header.Name, "support/")] = string(text)
	}
	return files
}

func checkFiles(t *testing.T, files map[string]string, want map[string][]string) {
	t.Helper()
	for name, parts := range want {
		for _, part := range parts {
			if !strings.Contains(files[name], part) {
				t.Errorf("%s has no %q:\n%s", name, part, files[name])
			}
		}
	}
}

func TestBundleHasComponents(t *testing.T) {
	files := bundleOf(t, siteWithComponents())
	checkFiles(t, files, map[string][]string{
		"ceph/status.txt":              {"HEALTH_WARN"},
		"kubernetes/events.json":       {"probe failed"},
		"openstack/vms.json":           {"No valid host", "sda", "gone", "new"},
		"openstack/vm-operations.json": {"create VM"},
		"workloads.json":               {"of-another-project"},
		"errors.txt": {
			"ceph/osd-df.txt: no manager", "invalid name", "kubernetes/events.json: it was cut",
			"workloads.json: cannot list pods: it hangs", "openstack/vms.json: some VMs have no disks",
		},
	})
	for name, text := range files {
		if strings.Contains(text, "hunter2") || strings.Contains(text, "misplaced") {
			t.Errorf("%s is %s", name, text)
		}
	}
}

func TestBundleNamesComponentsThatAreDown(t *testing.T) {
	up := siteWithComponents()
	files := bundleOf(t, map[string]string{"/v1/site": "{}", "/v1/hosts": up["/v1/hosts"]})
	checkFiles(t, files, map[string][]string{"hosts.json": {"c1"}, "errors.txt": {
		"ceph/: it is unavailable", "kubernetes/: it is unavailable", "openstack/vms.json: it is unavailable",
		"workloads.json: it is unavailable",
	}})
}

func TestBundleMissesNoComponentThatTheSiteDoesNotRun(t *testing.T) {
	files := bundleOf(t, map[string]string{"/v1/site": "{}", "/v1/hosts": `{"items": [{"name": "c1"}]}`})
	for _, name := range []string{"ceph", "kubernetes", "openstack", "workloads"} {
		if files["hosts.json"] == "" || strings.Contains(files["errors.txt"], name) {
			t.Errorf("errors.txt has %s:\n%s", name, files["errors.txt"])
		}
	}
}
