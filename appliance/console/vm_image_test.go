package console

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
)

func answerVMImages(h *harbour) {
	list := []api.VMImage{
		{ID: "i1", Name: "<b>debian", State: api.VMImageReady, Format: "raw", Size: 3 << 30},
		{ID: "import-2", Name: "till", State: api.VMImageDownloading, Done: 1 << 30, Total: 2 << 30, UEFI: true},
		{ID: "i3", Name: "web@keepme", State: api.VMImageReady, Snapshot: "keepme", SnapshotOf: webID},
		{ID: "i4", Name: "old@last", State: api.VMImageReady, Snapshot: "last", SnapshotOf: "deleted"},
		{ID: "i5", Name: "alpine", State: api.VMImageReady, Source: "https://images.example/alpine.qcow2"},
	}
	h.answers["GET /v1/vm-images"] = &api.List[api.VMImage]{Items: list}
	for _, i := range list {
		h.answers["GET /v1/vm-images/"+i.ID] = &i
	}
}

func TestVMImages(t *testing.T) {
	h := healthy()
	contains(t, ask(h, "/workloads/vm-images").Body.String(), "&lt;b&gt;debian", "1 GiB of 2 GiB", "UEFI",
		`href="/vm-images/i1/remove`, `href="/vm-images/add`)
	h.answers["DELETE /v1/vm-images/i1"] = struct{}{}
	h.answers["POST /v1/vm-images"] = &api.VMImage{}
	for _, path := range []string{"/vm-images/i1/remove", "/vm-images/add"} {
		seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(ask(h, path).Body.String())
		form := url.Values{"seal": seal[1:], "name": {"debian-13"}, "source": {"debian-13"}}
		if next := press(h, path, form).Header().Get("Location"); !strings.HasPrefix(next, "/workloads/vm-images") {
			t.Errorf("%s leads to %q", path, next)
		}
	}
}

// TestSnapshotsAmongImages checks that only an image with a source promises a way back, and that a snapshot is deleted
// through its VM.
func TestSnapshotsAmongImages(t *testing.T) {
	h := healthy()
	list := ask(h, "/workloads/vm-images").Body.String()
	contains(t, list, `snapshot of <a href="/workloads/vms/web">web`, `href="/vms/web/snapshots/keepme/delete`,
		"snapshot of a deleted VM")
	for path, want := range map[string]string{
		"/vm-images/i1/remove":             irreversible,
		"/vm-images/i3/remove":             "It is the snapshot keepme of the VM web",
		"/vm-images/i4/remove":             "the last copy of its deleted VM",
		"/vm-images/i5/remove":             "Add it again from https://images.example/alpine.qcow2",
		"/vms/web/snapshots/keepme/delete": irreversible,
	} {
		page := ask(h, path).Body.String()
		contains(t, page, want)
		if strings.Contains(page, "Add it again") != strings.Contains(path, "i5") {
			t.Errorf("%s makes a false promise", path)
		}
	}
}
