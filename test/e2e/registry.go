package e2e

import (
	"context"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/google/go-containerregistry/pkg/name"
	memory "github.com/google/go-containerregistry/pkg/registry"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/types"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/images"
)

const (
	upstreamRegistry = lab.Gateway + ":5000"
	publicImage      = upstreamRegistry + "/shop/web:1"
	privateImage     = upstreamRegistry + "/private/db:1"
	importedImage    = "apps.invalid/shop/till:1"
	pullPassword     = "correct-horse"
	registryPods     = "--selector=judge=registry"
)

// Uplink is a registry outside of a site whose hosts are containers. Its repositories below private/ need a password.
type Uplink struct {
	*Site
	machines map[string]*lab.Machine // machines by the name of the host
	server   *http.Server
	admin    string       // address on the loopback, which needs no password
	sent     atomic.Int64 // bytes
	base     gcr.Image    // the release's pause image
}

// RegistrySteps fills the site's registry through each of its hosts, which are controllers, and then closes the
// upstream registry. It leaves no pods.
func (s *Site) RegistrySteps(machines map[string]*lab.Machine) *Uplink {
	s.T.Helper()
	u := &Uplink{Site: s, machines: machines}
	s.Step("an image crosses the uplink once", u.pullOnce)
	s.Step("an image that needs a pull secret is cached", u.pullPrivate)
	s.Step("an imported image runs", u.importImage)
	s.Step("the upstream registry fails", func(context.Context) error { return u.server.Close() })
	return u
}

// push adds a new image to the upstream registry.
func (u *Uplink) push(ctx context.Context, reference string, size int64) error {
	if u.server == nil {
		if err := u.start(ctx); err != nil {
			return err
		}
	}
	image, err := u.newImage(size)
	if err != nil {
		return err
	}
	ref, err := name.ParseReference(strings.Replace(reference, upstreamRegistry, u.admin, 1))
	if err != nil {
		return err
	}
	return remote.Write(ref, image, remote.WithContext(ctx))
}

func (u *Uplink) start(ctx context.Context) error {
	content := memory.New(memory.Logger(log.New(io.Discard, "", 0)))
	own := httptest.NewServer(content)
	u.T.Cleanup(own.Close)
	u.server = &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		if password != pullPassword && (r.URL.Path == "/v2/" || strings.HasPrefix(r.URL.Path, "/v2/private/")) {
			w.Header().Set("WWW-Authenticate", `Basic realm="upstream"`)
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		content.ServeHTTP(w, r)
	})}
	var listener net.Listener
	if err := u.Lab.Do(func() (err error) { listener, err = net.Listen("tcp", upstreamRegistry); return }); err != nil {
		return err
	}
	go u.server.Serve(countingListener{listener, &u.sent})
	u.T.Cleanup(func() { u.server.Close() })
	if err := u.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Kubernetes.Registries = append(c.Kubernetes.Registries,
			spec.Registry{Name: upstreamRegistry, PlainHTTP: true})
	}); err != nil {
		return err
	}
	u.admin = own.Listener.Addr().String()
	return u.readBase(ctx)
}

type countingListener struct {
	net.Listener
	sent *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	return countingConn{conn, l.sent}, err
}

type countingConn struct {
	net.Conn
	sent *atomic.Int64
}

func (c countingConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.sent.Add(int64(n))
	return n, err
}

func (u *Uplink) readBase(ctx context.Context) error {
	cat, err := u.Controller.Command(ctx, "cat", images.ContainersPath+"/roost.local_pause_1.0.tar")
	if err != nil {
		return err
	}
	archive, err := cat.Output()
	file := u.Path("pause.tar")
	dir := u.Path("pause")
	if err != nil {
		return err
	}
	if err := os.WriteFile(file, archive, 0o600); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	if err := Tool(ctx, "tar", "-xf", file, "-C", dir); err != nil {
		return err
	}
	index, err := layout.ImageIndexFromPath(dir)
	if err != nil {
		return err
	}
	list, err := index.IndexManifest()
	if err == nil {
		u.base, err = index.Image(list.Manifests[0].Digest)
	}
	return err
}

// newImage returns the pause image with a layer of random bytes. Nodes have its other layer, and do not request it.
func (u *Uplink) newImage(size int64) (gcr.Image, error) {
	layer, err := random.Layer(size, types.OCILayer)
	if err != nil {
		return nil, err
	}
	return mutate.AppendLayers(u.base, layer)
}

func (u *Uplink) pullOnce(ctx context.Context) error {
	if err := u.push(ctx, publicImage, 32<<20); err != nil {
		return err
	}
	if err := u.push(ctx, privateImage, 1<<20); err != nil {
		return err
	}
	if err := u.runEverywhere(ctx, publicImage, ""); err != nil {
		return err
	}
	cached, err := u.awaitCopies(ctx, publicImage, api.ImageCached)
	if err != nil {
		return err
	}
	ratio := float64(u.sent.Load()) / float64(cached.Size)
	u.Figure(fmt.Sprintf("uplink bytes for one image on %d nodes, by its size (target 1.1)", len(u.machines)),
		fmt.Sprintf("%.3f", ratio))
	if ratio > 1.1 {
		return fmt.Errorf("%d bytes crossed the uplink for an image of %d", u.sent.Load(), cached.Size)
	}
	if err := u.Refused(ctx, []string{"pods use it"}, "registry", "delete", publicImage); err != nil {
		return err
	}
	return u.deletePods(ctx)
}

func (u *Uplink) pullPrivate(ctx context.Context) error {
	secret := fmt.Sprintf(`{"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "pull"},
		"type": "kubernetes.io/dockerconfigjson", "stringData": {".dockerconfigjson": %q}}`,
		`{"auths": {"`+upstreamRegistry+`": {"username": "shop", "password": "`+pullPassword+`"}}}`)
	if _, err := u.Kubectl(ctx, secret, "apply", "-f", "-"); err != nil {
		return err
	}
	if err := u.runEverywhere(ctx, privateImage, "pull"); err != nil {
		return err
	}
	_, err := u.awaitCopies(ctx, privateImage, api.ImagePrivate)
	if err != nil {
		return err
	}
	return u.deletePods(ctx)
}

func (u *Uplink) importImage(ctx context.Context) error {
	image, err := u.newImage(1 << 20)
	if err != nil {
		return err
	}
	file := u.Path("till.tar")
	if err := tarball.WriteToFile(file, name.MustParseReference(importedImage), image); err != nil {
		return err
	}
	if err := u.Roost(ctx, "registry", "import", file); err != nil {
		return err
	}
	if err := u.runEverywhere(ctx, importedImage, ""); err != nil {
		return err
	}
	_, err = u.awaitCopies(ctx, importedImage, api.ImagePushed)
	if err != nil {
		return err
	}
	return u.deletePods(ctx)
}

// CheckOffline removes the images from the nodes, and starts their pods again without the upstream registry.
func (u *Uplink) CheckOffline(ctx context.Context) error {
	const remove = `ctr -n k8s.io images ls | awk '{ name[NR] = $1; digest[NR] = $3 }
		$1 ~ /\/(shop|private)\// { ours[$3] = 1 } END { for (i in name) if (digest[i] in ours) print name[i] }' |
		xargs -r ctr -n k8s.io images rm --sync`
	for _, m := range u.machines {
		if _, err := u.Exec(ctx, m, remove); err != nil {
			return err
		}
	}
	for image, secret := range map[string]string{publicImage: "", privateImage: "pull", importedImage: ""} {
		if err := u.runEverywhere(ctx, image, secret); err != nil {
			return err
		}
		if err := u.deletePods(ctx); err != nil {
			return err
		}
	}
	if err := u.createPods(ctx, privateImage, ""); err != nil {
		return err
	}
	if err := u.Eventually(ctx, func() error {
		out, err := u.Kubectl(ctx, "", "get", "pods", registryPods, "--no-headers")
		if strings.Count(out, "ImagePull") != len(u.machines) {
			return fmt.Errorf("without the pull secret, the pods are %q: %w", out, err)
		}
		return nil
	}); err != nil {
		return err
	}
	return u.deletePods(ctx)
}

func (u *Uplink) createPods(ctx context.Context, image, secret string) error {
	var pods strings.Builder
	if secret != "" {
		secret = `{"name": "` + secret + `"}`
	}
	for host, m := range u.machines {
		if err := u.Eventually(ctx, func() error {
			_, err := u.Exec(ctx, m, "test -f /run/roost/kubernetes/certs.d/"+upstreamRegistry+"/hosts.toml")
			return err
		}); err != nil {
			return err
		}
		fmt.Fprintf(&pods, `{"apiVersion": "v1", "kind": "Pod",
			"metadata": {"name": "pull-%s", "labels": {"judge": "registry"}},
			"spec": {"nodeName": %[1]q, "imagePullSecrets": [%s],
				"containers": [{"name": "c", "image": %q, "imagePullPolicy": "Always"}]}}`, host, secret, image)
	}
	_, err := u.Kubectl(ctx, pods.String(), "create", "-f", "-")
	return err
}

func (u *Uplink) runEverywhere(ctx context.Context, image, secret string) error {
	if err := u.createPods(ctx, image, secret); err != nil {
		return err
	}
	_, err := u.Kubectl(ctx, "", "wait", "--for=condition=Ready", "pods", registryPods, KubectlTimeout)
	return err
}

func (u *Uplink) deletePods(ctx context.Context) error {
	_, err := u.Kubectl(ctx, "", "delete", "pods", registryPods)
	return err
}

// awaitCopies waits until an image is in use and on all controllers.
func (u *Uplink) awaitCopies(ctx context.Context, image, source string) (found api.RegistryImage, err error) {
	err = u.Eventually(ctx, func() error {
		var list api.RegistryImages
		if err := u.Query(ctx, &list, "registry", "list"); err != nil {
			return err
		}
		at := slices.IndexFunc(list.Items, func(i api.RegistryImage) bool {
			return i.Name() == image && i.Source == source && i.InUse && i.Copies == len(u.machines)
		})
		if at < 0 {
			return fmt.Errorf("want %s as %s on all controllers; the registry has %+v", image, source, list)
		}
		found = list.Items[at]
		return nil
	})
	return found, err
}
