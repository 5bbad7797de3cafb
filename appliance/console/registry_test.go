package console

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"roost/appliance/api"
	"roost/images"
)

func registryImages() *api.RegistryImages {
	return &api.RegistryImages{Enabled: true, Limit: 20 << 30, Used: 3 << 30, Items: []api.RegistryImage{
		{
			ID: "a1", Repository: "docker.io/library/nginx", Tags: []string{"1.29", "latest"}, Size: 1 << 30,
			Source: api.ImageCached, InUse: true, Copies: 3, LastUsed: today,
		},
		{
			ID: "b2", Repository: "registry.example/shop/web", Digest: images.DigestOf(nil), Size: 2 << 30,
			Source: api.ImagePushed, Copies: 3, LastUsed: today,
		},
	}}
}

func TestRegistryImages(t *testing.T) {
	const path = "/registry/images/b2/delete"
	h := healthy()
	page := ask(h, "/workloads/images").Body.String()
	contains(t, page, "nginx:1.29, latest", "3 GiB of 20 GiB", `href="`+path)
	if strings.Contains(page, "/a1/delete") {
		t.Error("an image in use has a button")
	}
	h.answers["DELETE /v1/registry/images/b2"] = struct{}{}
	page = ask(h, path).Body.String()
	contains(t, page, "shop/web@sha256:", "roost registry delete b2", "Import it again")
	seal := regexp.MustCompile(`name="seal" value="(\w+)"`).FindStringSubmatch(page)
	if next := press(h, path, url.Values{"seal": seal[1:]}).Header().Get("Location"); !strings.HasPrefix(
		next, "/workloads/images") {
		t.Errorf("the deletion leads to %q", next)
	}
}
