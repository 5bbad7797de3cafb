package conformance

import (
	"context"
	"crypto/sha256"
	_ "embed" // of the scripts
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/registry"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"

	"roost/appliance/lab"
	"roost/appliance/spec"
	"roost/test/cloudimage"
)

var (
	//go:embed programs.sh
	programsScript string
	//go:embed layers.sh
	layersScript string
)

// buildSuite compiles the suite and makes the layers of its images, unless the user's cache has them.
func (s *site) buildSuite(ctx context.Context) error {
	s.AllowIdle(time.Hour) // the compiler is silent
	cache, err := os.UserCacheDir()
	if err != nil {
		return err
	}
	module := filepath.Join(s.Fixture.Source, "test", "tools", "conformance")
	pins, err := os.ReadFile(filepath.Join(module, "go.mod"))
	if err != nil {
		return err
	}
	entry := func(kind, key string) string {
		return filepath.Join(cache, "roost-conformance", fmt.Sprintf("%s-%.8x", kind, sha256.Sum256([]byte(key))))
	}
	s.programs = entry("programs", programsScript+string(pins))
	s.layers = entry("layers", layersScript+filepath.Base(s.programs))
	if err := cloudimage.Make(ctx, s.programs, programsScript, s.Output(), module); err != nil {
		return err
	}
	return cloudimage.Make(ctx, s.layers, layersScript, s.Output(), s.programs)
}

// standIn replaces an image of the suite. Each is Debian with further layers.
type standIn struct {
	layers          []string
	entrypoint, cmd []string
	pathPrefix      string
}

// standIns has the images that the selected tests use, by the last element of their repository.
var standIns = map[string]standIn{
	"agnhost":           {layers: []string{"agnhost"}, entrypoint: []string{"/agnhost"}, cmd: []string{"pause"}},
	"busybox":           {layers: []string{"busybox"}, cmd: []string{"sh"}, pathPrefix: "/busybox:"},
	"etcd":              {layers: []string{"etcd"}, cmd: []string{"/usr/local/bin/etcd"}},
	"glibc-dns-testing": {cmd: []string{"bash"}},
	"kitten":            webServer("kitten"),
	"nautilus":          webServer("nautilus"),
	"nginx":             {cmd: []string{"nginx"}},
	"nonewprivs":        {layers: []string{"nonewprivs"}, cmd: []string{"nnp"}},
	"pause":             {entrypoint: []string{"/pause"}},
	"sample-apiserver":  {layers: []string{"sample-apiserver"}, entrypoint: []string{"/sample-apiserver"}},
}

func webServer(pages string) standIn {
	return standIn{
		layers: []string{"agnhost", pages}, entrypoint: []string{"/agnhost"}, cmd: []string{"test-webserver"},
	}
}

// image returns the stand-in for a reference, which a label distinguishes from those of other tags.
func (in standIn) image(reference string, layers map[string]gcr.Layer) (gcr.Image, error) {
	image, err := mutate.ConfigFile(empty.Image, &gcr.ConfigFile{
		Architecture: "amd64", OS: "linux", RootFS: gcr.RootFS{Type: "layers"},
		Config: gcr.Config{
			Entrypoint: in.entrypoint, Cmd: in.cmd, Labels: map[string]string{"stand-in-for": reference},
			Env: []string{"PATH=" + in.pathPrefix + "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/busybox"},
		},
	})
	for _, layer := range append([]string{"debian"}, in.layers...) {
		if err == nil {
			image, err = mutate.AppendLayers(image, layers[layer])
		}
	}
	return image, err
}

const mirror = lab.Gateway + ":5000"

// serveImages starts a registry with the stand-ins, and makes it the site's mirror of all registries. The tests thus
// keep their image names, and each pull passes through the site's registry.
func (s *site) serveImages(ctx context.Context) error {
	var listener net.Listener
	if err := s.Lab.Do(func() (err error) { listener, err = net.Listen("tcp", mirror); return }); err != nil {
		return err
	}
	server := &http.Server{Handler: registry.New(registry.Logger(log.New(io.Discard, "", 0)))}
	go server.Serve(listener)
	s.T.Cleanup(func() { server.Close() })
	if err := s.pushImages(ctx); err != nil {
		return err
	}
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) {
		c.Kubernetes.Registries = []spec.Registry{
			{Name: spec.EveryRegistry, Mirrors: []string{mirror}}, {Name: mirror, PlainHTTP: true},
		}
	})
}

func (s *site) pushImages(ctx context.Context) error {
	files, err := filepath.Glob(filepath.Join(s.layers, "*.tar.gz"))
	if err != nil {
		return err
	}
	layers := map[string]gcr.Layer{}
	for _, file := range files {
		layers[strings.TrimSuffix(filepath.Base(file), ".tar.gz")], err = tarball.LayerFromFile(file)
		if err != nil {
			return err
		}
	}
	list, err := exec.CommandContext(ctx, filepath.Join(s.programs, "e2e.test"), "--list-images").Output()
	if err != nil {
		return fmt.Errorf("cannot list the images of the suite: %w", err)
	}
	for reference := range strings.FieldsSeq(string(list)) {
		_, repository, _ := strings.Cut(reference, "/")
		tag, err := name.NewTag(mirror+"/"+repository, name.Insecure)
		if err != nil {
			return err
		}
		in, ok := standIns[path.Base(tag.RepositoryStr())]
		if !ok {
			continue
		}
		image, err := in.image(repository, layers)
		if err != nil {
			return err
		}
		if err := remote.Write(tag, image, remote.WithContext(ctx),
			remote.WithTransport(&http.Transport{DialContext: s.Dial})); err != nil {
			return err
		}
	}
	return nil
}
