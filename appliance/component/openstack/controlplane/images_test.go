package controlplane

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/component/openstack/deployment"
	"roost/appliance/component/openstack/openstacktest"
	"roost/appliance/component/openstack/session/sessiontest"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/component/openstack/vmimage/vmimagetest"
	"roost/appliance/spec"
)

// TestClearHidden deletes former images that nobody uses any more, and neither those in use nor what people hid.
func TestClearHidden(t *testing.T) {
	var deleted []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete && r.URL.Path == "/images/used":
			w.WriteHeader(http.StatusConflict)
		case r.Method == http.MethodDelete:
			deleted = append(deleted, r.URL.Path)
			w.WriteHeader(http.StatusNoContent)
		case r.URL.Query().Get("os_hidden") == "true" && r.URL.Query().Get("name") == "edge":
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(
				w,
				`{"images":[{"id":"used","os_hidden":true,"roost_sha256":"a"},{"id":"free","os_hidden":true,"roost_sha256":"b"},
				{"id":"peoples","os_hidden":true},
				{"id":"theirs","owner":"another","os_hidden":true,"roost_sha256":"c"}]}`,
			)
		default:
			t.Errorf("asked for %s", r.URL)
		}
	}))
	defer server.Close()
	client := sessiontest.At(server.URL, "")
	if err := clearHidden(t.Context(), client, "edge"); err != nil || !slices.Equal(deleted, []string{"/images/free"}) {
		t.Errorf("deleted %v, %v", deleted, err)
	}
}

// TestImages changes the file and the properties of an image. There is always one of its name, although the first has
// clones, and another image fails.
func TestImages(t *testing.T) {
	g := vmimagetest.New(t)
	dir := t.TempDir()
	g.Set(100, "0")
	client := openstacktest.ServeCloud(t, func(w http.ResponseWriter, r *http.Request) {
		r.URL.Path = r.URL.Path[len("/v2"):]
		g.ServeHTTP(w, r)
	})
	importer := &vmimage.Importer{Dir: t.TempDir(), Space: func(string) (int64, error) { return 1 << 30, nil }}
	for _, step := range []struct {
		text, properties, id string
		firmware             any
	}{
		{"first", "{}", "0", nil},
		{"second", `{"hw_firmware_type": "uefi"}`, "1", "uefi"},
		{"second", `{"hw_firmware_type": "bios"}`, "1", "bios"},
		{"second", "{}", "1", nil},
		{"third", "{}", "2", nil},
	} {
		file := filepath.Join(dir, "disk")
		sum := sha256.Sum256([]byte(step.text))
		desired := spec.OpenStack{}
		if err := os.WriteFile(file, []byte(step.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := json.Unmarshal(fmt.Appendf(nil, `{"images": {"missing": {"url": "file://%s.gone", "sha256": "%x"},
			"os": {"url": "file://%[1]s", "sha256": "%x", "properties": %s}}}`, file, sum, step.properties),
			&desired); err != nil {
			t.Fatal(err)
		}
		for _, act := range []bool{true, false} {
			c := &configurator{Session: client, plan: deployment.Plan{Spec: desired, Address: "10.0.0.2"}, act: act}
			if err := c.images(t.Context(), importer); err == nil || strings.Contains(err.Error(), "image os") {
				t.Errorf("%+v: %v", step, err)
			}
		}
		list := g.Images()
		if len(list) != 1 || list[0]["id"] != step.id || list[0]["hw_firmware_type"] != step.firmware ||
			string(g.Data(step.id)) != step.text {
			t.Errorf("%+v: images %v", step, list)
		}
	}
}

// TestFileStoreEndsWithItsImages checks that nothing can be uploaded to an empty file store beside Ceph.
func TestFileStoreEndsWithItsImages(t *testing.T) {
	h, config, _ := withCeph(t, openstacktest.Keys{})
	r, err := h.newReconciler(config)
	if err != nil {
		t.Fatal(err)
	}
	file := r.Path(deployment.ImagesDir + "/image")
	if err := errors.Join(r.FetchCephAccess(t.Context()), os.MkdirAll(r.Path(deployment.ImagesDir), 0o700),
		os.WriteFile(file, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"local:file,ceph:rbd", "ceph:rbd"} {
		err := r.LoadCephAccess(t.Context())
		if text := deployment.SettingsFile("", layout{&r.Plan}.imageStores()...).Text; err != nil ||
			!strings.Contains(text, "backends = "+want) {
			t.Errorf("got %v, %s; want %s", err, text, want)
		}
		os.Remove(file)
	}
}
