package registry

import (
	"os"
	"testing"

	"roost/appliance/spec"
)

func TestCheckPull(t *testing.T) {
	s := newSite(t)
	const private, unreachable = origin + "/private/db:1", "its registry is unreachable"
	want := func(image string, hasSecret bool, obstacle string) {
		t.Helper()
		if got, err := CheckPull(t.Context(), s, "http://site", image, hasSecret); err != nil || got != obstacle {
			t.Errorf("%s, secret %t: got %q, %v; want %q", image, hasSecret, got, err, obstacle)
		}
	}
	image := newImage(1000)
	s.publish("shop/web:1", image)
	s.publish("private/db:1", image)
	want(web, false, "")
	want(private, true, "")
	want(private, false, "its registry does not serve it")
	want(origin+"/shop/web:gone", false, "its registry does not serve it")
	s.has()
	s.down.Store(true)
	want(web, false, unreachable)
	want(private, true, unreachable)

	s.down.Store(false)
	s.pulls(web, "", digestOf(image))
	s.pulls(private, "right", digestOf(image))
	s.check(s.push("apps.example/till:1", image))
	s.awaitDownloads()
	s.down.Store(true)
	for _, name := range []string{web, web + "@" + string(digestOf(image)), "apps.example/till:1"} {
		want(name, false, "")
	}
	want(private, true, "")
	want(private, false, unreachable)

	s.check(os.RemoveAll(s.active.Load().files.path(blobDir, ""))) // as after a restore
	want(web, false, unreachable)
	s.configure(func(k *spec.Kubernetes) { k.SiteRegistry = &spec.SiteRegistry{Disabled: true} })
	want(web, false, "")
}
