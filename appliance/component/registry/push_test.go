package registry

import (
	"context"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/v1/random"

	"roost/appliance/api"
	"roost/appliance/store"
)

func noUplink(context.Context, string, string) (net.Conn, error) {
	return nil, errors.New("network is unreachable")
}

func TestPushOverridesUpstream(t *testing.T) {
	s := newSite(t)
	published := newImage(1000)
	pushed := must(random.Index(1000, 1, 2))
	s.publish("shop/web:1", published)
	s.pulls(web, "", digestOf(published))
	s.check(s.push(web, pushed))
	s.pulls(web, "", digestOf(pushed))
	s.has(web, origin+"/shop/web@"+string(digestOf(published)))

	r := s.active.Load()
	id := s.list().Items[0].ID
	s.use(web)
	if err := r.Delete(t.Context(), store.Actor{}, id); !api.Conflict.In(err) {
		t.Errorf("in use: %v", err)
	}
	s.pods.Store(nil)
	if err := r.Delete(t.Context(), store.Actor{}, id); !api.Busy.In(err) {
		t.Errorf("without Kubernetes: %v", err)
	}
	s.use()
	s.check(r.Delete(t.Context(), store.Actor{}, id))
	s.pulls(web, "", digestOf(published))
	if files := must(r.files.list()); len(files) != 4 {
		t.Errorf("the files of the deleted image remain: %v", files)
	}

	s.check(s.push(web, published)) // the cache has all its blobs
	if i := s.list().Items[0]; i.Source != api.ImagePushed {
		t.Errorf("after the push of a cached image: %+v", i)
	}
	s.check(s.push("registry.example_5000/web:1", pushed))
	s.pulls("registry.example:5000/web:1", "", digestOf(pushed))
}

func TestQuota(t *testing.T) {
	s := newSite(t)
	s.setQuota("1MiB")
	const size = 150 << 10 // three images fit
	name := func(tag string) string { return origin + "/shop/web:" + tag }
	cache := func(tag string) {
		t.Helper()
		image := newImage(size)
		s.publish("shop/web:"+tag, image)
		s.pulls(name(tag), "", digestOf(image))
		s.awaitDownloads()
	}
	s.check(s.push(name("pushed"), newImage(size)))
	cache("a")
	cache("b")
	s.use(name("a"))
	cache("c")
	s.has(name("a"), name("c"), name("pushed"))
	r := s.active.Load()
	s.check(r.ensure(t.Context()))
	if r.Full() != nil {
		t.Errorf("a full cache is an alarm: %v", r.Full())
	}

	// An oversized push evicts nothing.
	if err := s.push(name("large"), newImage(400<<10)); err == nil || !strings.Contains(err.Error(), "no space for") {
		t.Errorf("an oversized push: %v", err)
	}
	s.has(name("a"), name("c"), name("pushed"))

	// c stays in use by its digest after its tag has moved, so the node must pull the new image from upstream.
	s.use(name("a"), origin+"/shop/web@"+string(s.list().Items[1].Digest))
	s.publish("shop/web:c", newImage(size))
	s.refuses(name("c"), "", http.StatusNotFound)
	s.pods.Store(nil)
	s.refuses(name("c"), "", http.StatusNotFound)
	s.has(name("a"), name("c"), name("pushed"))
	if r.Full() == nil {
		t.Error("a refusal is no alarm")
	}

	s.use(name("a"))
	s.setQuota("1GiB")
	s.check(r.ensure(t.Context()))
	if r.Full() != nil {
		t.Errorf("with a larger quota: %v", r.Full())
	}
	s.free.Store(1 << 30)
	s.check(r.ensure(t.Context()))
	if r.Full() == nil {
		t.Error("a full disk is no alarm")
	}
	s.has(name("a"), name("pushed"))
	if err := s.push(name("d"), newImage(size)); err == nil || !strings.Contains(err.Error(), "disk is nearly full") {
		t.Errorf("a push to a full disk: %v", err)
	}
}

func TestImagesSurviveTheirController(t *testing.T) {
	s := newSite(t)
	first := s.active.Load()
	second := s.addController(noUplink)
	cached := newImage(1000)
	private := newImage(1000)
	pushed := newImage(1000)
	s.publish("shop/web:1", cached)
	s.publish("private/db:1", private)
	s.pulls(web, "", digestOf(cached))
	s.pulls(origin+"/private/db:1", "right", digestOf(private))
	s.awaitDownloads()
	s.check(second.ensure(t.Context()))
	s.check(s.push("apps.example/till:1", pushed))
	for _, i := range s.list().Items {
		if i.Copies != 2 {
			t.Errorf("after the push has returned: %+v", i)
		}
	}

	first.Close()
	s.active.Store(second)
	s.pulls(web, "", digestOf(cached))
	s.pulls("apps.example/till:1", "", digestOf(pushed))
	s.pulls(origin+"/private/db:1", "right", digestOf(private))
	s.refuses(origin+"/private/db:1", "", http.StatusUnauthorized)

	// The site is restored from a backup, which has the records without the blobs.
	s.check(os.RemoveAll(second.files.path(blobDir, "")))
	s.check(second.files.makeDirs())
	if err := second.ensure(t.Context()); err == nil || !strings.HasPrefix(err.Error(), "cannot fetch apps.example/") {
		t.Errorf("without any blob: %v", err)
	}
	s.check(s.push("apps.example/till:1", pushed))
	s.check(second.ensure(t.Context()))
	s.pulls("apps.example/till:1", "", digestOf(pushed))
}
