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
	h.answers["DELETE /v1/vm-images/i1"], h.answers["POST /v1/vm-images"] = struct{}{}, &api.VMImage{}
	for _, path := range []string{"/vm-images/i1/remove", "/vm-images/add"} {
		seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(ask(h, path).Body.String())
		form := url.Values{"seal": seal[1:], "name": {"debian-13"}, "source": {"debian-13"}}
		if next := press(h, path, form).Header().Get("Location"); !strings.HasPrefix(next, "/workloads/vm-images") {
			t.Errorf("%s leads to %q", path, next)
		}
	}
}
