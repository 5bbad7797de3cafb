package command

import (
	"encoding/pem"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/component/access"
)

// TestOutputsKeepForeignFiles writes each output twice, and then over files that another program has written.
func TestOutputsKeepForeignFiles(t *testing.T) {
	pemOf := func(kind, content string) string {
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: []byte(content)}))
	}
	issue := func(secret string) *api.Credentials {
		return &api.Credentials{
			Address:      "192.0.2.1",
			Authorities:  map[string]string{"site": "root", access.KubernetesCA: "ca"},
			Certificates: map[string]string{access.KubernetesOperator: secret},
			Secrets: map[string][]byte{
				access.CephFSID: []byte(secret), "client.ann": []byte(secret),
				access.KeystoneUser + "ann": []byte(secret),
			},
		}
	}
	type foreign struct{ name, text string }
	for name, test := range map[string]struct {
		write   func(dir, secret string) error
		foreign []foreign
	}{
		"ceph access": {
			func(dir, secret string) error {
				files, err := access.NewCeph(issue(secret), dir)
				if err != nil {
					return err
				}
				return saveCephAccess(dir, files.Files)
			},
			[]foreign{
				{"ceph.conf", "# minimal ceph.conf\n[global]\n\tfsid = 1\n\tmon_host = 192.0.2.9\n"},
				{"ceph.conf", "[global]\nfsid = other\nmon_host = 192.0.2.9\nms_bind_ipv6 = true\n"},
				{"ceph.client.ann.keyring", "[client.ann]\n\tkey = other\n"},
			},
		},
		"openstack credentials": {
			func(dir, secret string) error {
				cloud, err := access.NewOpenStack("shop", issue(secret))
				if err != nil {
					return err
				}
				return saveCredentials(dir, cloud)
			},
			[]foreign{{"clouds.yaml", "clouds:\n  public: {auth: {password: secret}}\n"}, {"openrc", "export A=b\n"}},
		},
		"site metrics": {
			func(dir, secret string) error {
				return writeScrapeConfig(&client.Context{Site: "shop", URL: "https://192.0.2.1", Key: secret}, nil, dir)
			},
			[]foreign{
				{"prometheus.yml", "scrape_configs: [{job_name: roost-shop}, {job_name: node}]"},
				{"prometheus.yml", "global: {scrape_interval: 1m}\nscrape_configs: [{job_name: roost-shop}]"},
				{"key.pem", pemOf("PRIVATE KEY", "other")},
			},
		},
		"kubernetes kubeconfig": {
			func(dir, secret string) error {
				text, err := access.Kubeconfig("shop", issue(secret), []byte(secret))
				if err != nil {
					return err
				}
				return kubeconfigOutput("shop").WriteFile(filepath.Join(dir, "config"), text, 0o600)
			},
			[]foreign{
				{"config", "kind: Config\nusers: [{name: shop}, {name: production}]"},
				{"config", pemOf("PRIVATE KEY", "root")},
			},
		},
		"console": {
			func(dir, secret string) error {
				text := []byte(pemOf("CERTIFICATE", secret))
				return certificateOutput().WriteFile(filepath.Join(dir, "root"), text, 0o644)
			},
			[]foreign{
				{"root", pemOf("PRIVATE KEY", "root")},
				{"root", pemOf("CERTIFICATE", "web") + pemOf("PRIVATE KEY", "web")},
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			own := t.TempDir()
			for _, secret := range []string{"first", "second"} {
				if err := test.write(own, secret); err != nil {
					t.Errorf("the %s output: %v", secret, err)
				}
			}
			for _, f := range test.foreign {
				dir := t.TempDir()
				path := filepath.Join(dir, f.name)
				if err := os.WriteFile(path, []byte(f.text), 0o600); err != nil {
					t.Fatal(err)
				}
				if err := test.write(dir, "new"); err == nil || !strings.Contains(err.Error(), f.name+" exists") {
					t.Errorf("over %q: got %v", f.text, err)
				}
				entries, _ := os.ReadDir(dir)
				if text, err := os.ReadFile(path); err != nil || string(text) != f.text || len(entries) != 1 {
					t.Errorf("%s has %q, among %d files: %v", f.name, text, len(entries), err)
				}
			}
		})
	}
}

func TestOutputReplacesExtendedCephConfig(t *testing.T) {
	const start = "[global]\nfsid = 1\nmon_host = "
	dir := t.TempDir()
	for _, text := range []string{start + "192.0.2.1\n[client]\nrbd_cache = false\n", start + "192.0.2.2\n"} {
		if err := saveCephAccess(dir, map[string]string{"ceph.conf": text}); err != nil {
			t.Error(err)
		}
	}
}
