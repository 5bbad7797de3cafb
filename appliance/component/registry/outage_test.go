package registry

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/partial"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"roost/appliance/spec"
)

// TestIndexThatTheNodeHas resolves a tag on a node that has the image, and so requests nothing else.
func TestIndexThatTheNodeHas(t *testing.T) {
	s := newSite(t)
	platform := func(architecture string) mutate.IndexAddendum {
		on := &gcr.Platform{OS: "linux", Architecture: architecture}
		return mutate.IndexAddendum{Add: newImage(100 << 10), Descriptor: gcr.Descriptor{Platform: on}}
	}
	index := mutate.AppendManifests(empty.Index, platform(runtime.GOARCH), platform("s390x"))
	s.publish("shop/web:1", index)
	must(s.open(http.MethodHead, must(ParseName(web)), manifestsEndpoint, "")).Body.Close()
	s.awaitDownloads()
	s.down.Store(true)
	s.pulls(web, "", digestOf(index))
	if size := s.list().Used; size > 300<<10 {
		t.Errorf("one platform takes %d bytes", size)
	}
}

// TestFirewallIsNoDenial has a firewall answer in place of the upstream registry.
func TestFirewallIsNoDenial(t *testing.T) {
	s := newSite(t)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	s.publish("private/db:1", image)
	for range 2 {
		s.pulls(web, "", digestOf(image))
		s.pulls(origin+"/private/db:1", "right", digestOf(image))
		s.awaitDownloads()
		s.on(func(w http.ResponseWriter, _ *http.Request, _ http.Handler) bool {
			http.Error(w, "blocked by policy", http.StatusForbidden)
			return true
		})
	}
}

// TestSilentMirrors serves a cached image without waiting for each mirror, because containerd would give up first.
func TestSilentMirrors(t *testing.T) {
	s := newSite(t)
	var silent atomic.Bool
	var dials atomic.Int64
	c := s.addController(func(ctx context.Context, network, address string) (net.Conn, error) {
		if !silent.Load() {
			return s.dial(ctx, network, address)
		}
		dials.Add(1)
		<-s.Context().Done()
		return nil, net.ErrClosed
	})
	c.resolveTimeout = 50 * time.Millisecond
	s.active.Store(c)
	image := newImage(1000)
	s.publish("shop/web:1", image)
	s.on(func(http.ResponseWriter, *http.Request, http.Handler) bool { // an image that is not cached has more time
		time.Sleep(2 * c.resolveTimeout)
		return false
	})
	s.pulls(web, "", digestOf(image))
	s.awaitDownloads()

	const mirrors = 1000
	silent.Store(true)
	s.configure(func(k *spec.Kubernetes) { k.Registries[0].Mirrors = slices.Repeat([]string{origin}, mirrors) })
	s.pulls(web, "", digestOf(image))
	if dials.Load() >= mirrors {
		t.Error("the pull has waited for all mirrors")
	}
}

// TestFailoverDuringPull changes the active controller between two layers of a private image.
func TestFailoverDuringPull(t *testing.T) {
	s := newSite(t)
	second := s.addController(s.dial)
	db := newImage(1 << 20)
	s.publish("private/db:1", db)
	first := digestOf(must(db.Layers())[0])
	last := digestOf(must(db.Layers())[1])
	requested := make(chan struct{})
	broken := make(chan struct{})
	defer close(broken)
	s.on(func(_ http.ResponseWriter, r *http.Request, _ http.Handler) bool {
		if strings.HasSuffix(r.URL.Path, string(last)) {
			s.intercept.Store(nil)
			close(requested)
			<-broken
			panic(http.ErrAbortHandler)
		}
		return false
	})
	_, blobs, err := s.resolve(origin+"/private/db:1", "right")
	s.check(err)
	<-requested
	if b, _ := must(second.state(t.Context())).images[0].blob(first); b.Pending {
		t.Error("the first layer is still pending")
	}
	s.active.Store(second)
	for _, n := range blobs {
		_, _, err := s.get(n, blobsEndpoint, "right")
		s.check(err)
	}
	s.awaitDownloads()
	if s.sent.Load() > 5<<19 {
		t.Errorf("%d bytes crossed the uplink for 2 MiB", s.sent.Load())
	}
}

func (s *site) uploadLayers(image gcr.Image) {
	repository := must(name.NewRepository(s.active.Load().Listener.Addr().String() + "/" + origin + "/shop/web"))
	for _, layer := range append(must(image.Layers()), must(partial.ConfigLayer(image))) {
		s.check(remote.WriteLayer(repository, layer))
	}
}

// TestFailoverDuringPush sends the layers to one controller, and the manifest to the next.
func TestFailoverDuringPush(t *testing.T) {
	s := newSite(t)
	second := s.addController(noUplink)
	image := newImage(1000)
	s.uploadLayers(image)
	s.active.Store(second)
	base := second.URL + "/v2/" + origin + "/shop/web/"
	if head := must(http.Head(base + "blobs/" + string(digestOf(must(image.Layers())[0])))); head.StatusCode != 200 {
		t.Errorf("a repeated push sends the layer again: %s", head.Status)
	}
	put := must(http.NewRequest(http.MethodPut, base+"manifests/1", bytes.NewReader(must(image.RawManifest()))))
	put.Header.Set("Content-Type", string(must(image.MediaType())))
	response := must(http.DefaultClient.Do(put))
	response.Body.Close()
	if response.StatusCode != http.StatusCreated {
		t.Fatalf("the manifest: %s", response.Status)
	}
	s.pulls(web, "", digestOf(image))
}

// TestRestartDuringPush keeps the layers of a push for a day, also if the controller restarts, and no longer.
func TestRestartDuringPush(t *testing.T) {
	s := newSite(t)
	s.uploadLayers(newImage(1000))
	c := s.active.Load()
	must(http.Post(c.URL+"/v2/"+origin+"/shop/web/blobs/uploads/", "", nil)).Body.Close()
	config := c.config
	now := time.Now()
	config.Now = func() time.Time { return now }
	restarted := New(config)
	count := func() (blobs, uploads int) {
		must(restarted.tidy(t.Context()))
		names := must(os.ReadDir(filepath.Join(config.Dir, "uploads")))
		return len(must(restarted.files.list())),
			len(slices.DeleteFunc(names, func(e os.DirEntry) bool { return filepath.Ext(e.Name()) != "" }))
	}
	if blobs, uploads := count(); blobs != 3 || uploads != 1 {
		t.Errorf("after the restart there are %d blobs and %d uploads", blobs, uploads)
	}
	now = now.Add(holdTime + time.Hour)
	if blobs, uploads := count(); blobs != 0 || uploads != 0 {
		t.Errorf("after a day there are %d blobs and %d uploads", blobs, uploads)
	}
}
