package site

import (
	"archive/tar"
	"bufio"
	"bytes"
	"context"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	gcr "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/layout"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/random"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"github.com/google/go-containerregistry/pkg/v1/validate"

	"roost/appliance/command"
	"roost/appliance/component/registry"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/manager/host"
	"roost/appliance/trust"
	"roost/images/durable"
)

// TestRegistry fills a site's registry with the real verbs, directly and through a hub, and pulls as a host.
func TestRegistry(t *testing.T) {
	m := &member{refusing: newRefusing(t), hubAddress: linuxtest.Port(t)}
	m.hubDir = filepath.Join(m.dir, "hub")
	m.saveContext()
	m.as("ann")
	index := m.writeArchives()
	m.run("! registry import $/docker.tar", "registry is off")
	m.run("! site config set kubernetes.siteRegistry.quota=lots --yes", "want a size")
	m.run("site config set kubernetes.siteRegistry.quota=1MiB --yes")
	m.until("registry list", "of 1 MiB")

	m.run("! registry import $/truncated.tar", "it is truncated")
	m.run("! registry import $/context.json", "not a tar file")
	m.run("! registry import $/large.tar", "has space for 1 MiB", "siteRegistry.quota")
	m.run("! registry import $/foreign.tar", "it is for linux/s390x", "--platform linux/")
	m.run("! registry import $/layout", "--name")
	m.run("registry import $/layout --name apps.example:5000/web:1", "apps.example:5000/web:1 is in")
	m.run("registry import $/docker.tar", "docker.io/library/till:2 is in")
	m.run("! registry import $/second.tar", ":2: the site's registry has no space", "roost registry delete")
	m.run("operator add bob --role operator --file $/bob.json")
	m.run("! registry import $/docker.tar --site $/bob.json", "needs the role admin")
	m.run("registry delete till:2 --site $/bob.json", "Deleted docker.io/library/till:2")
	m.run("! registry delete till:2", "cannot find")

	m.run("hub init $/hub --name acme --admin ann --fleet-key $/fleet.key --url https://" + m.hubAddress)
	m.startHub()
	m.run("site join --group shops")
	m.until("host list --site hub:lab", "worker-0")
	m.run("registry import $/oci.tar --name apps.example/web:2 --site hub:lab", "web:2 is in")
	m.pushThroughProxy("hub:lab")
	m.run("registry list", "apps.example/web:2", "apps.example/crane:1", "pushed")
	m.run("audit", "push image", "registry/apps.example/web:2", "delete image", "Forbidden")
	m.pullAsHost(index)
}

func (m *member) check(err error) {
	m.t.Helper()
	if err != nil {
		m.t.Fatal(err)
	}
}

// writeArchives writes an index as an OCI layout and archive, and three images as docker save does.
func (m *member) writeArchives() gcr.ImageIndex {
	index, err := random.Index(1000, 2, 2)
	m.check(err)
	dir, err := layout.Write(filepath.Join(m.dir, "layout"), empty.Index)
	m.check(err)
	m.check(dir.AppendIndex(index))
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	m.check(w.AddFS(os.DirFS(string(dir))))
	m.check(w.Close())
	m.write("oci.tar", archive.String())
	m.write("truncated.tar", archive.String()[:archive.Len()/2])
	for file, size := range map[string]int64{"docker.tar": 600 << 10, "second.tar": 600 << 10, "large.tar": 2 << 20} {
		image, err := random.Image(size, 1)
		m.check(err)
		m.check(tarball.WriteToFile(filepath.Join(m.dir, file), name.MustParseReference("till:2"), image))
	}
	foreign, err := mutate.ConfigFile(empty.Image, &gcr.ConfigFile{OS: "linux", Architecture: "s390x"})
	m.check(err)
	m.check(tarball.WriteToFile(filepath.Join(m.dir, "foreign.tar"), name.MustParseReference("till:2"), foreign))
	return index
}

// startProxy runs roost registry proxy until the test ends.
func (m *member) startProxy(site string) (address string, account *authn.Basic) {
	c := command.Registry()
	c.PersistentFlags().String("site", site, "")
	c.SetArgs([]string{"proxy", "--port", "0"})
	out, in := io.Pipe()
	c.SetOut(in)
	c.SetErr(io.Discard)
	ctx, stop := context.WithCancel(m.ctx)
	ended := make(chan struct{})
	go func() { in.CloseWithError(c.ExecuteContext(ctx)); close(ended) }()
	m.t.Cleanup(func() { stop(); <-ended })
	var values []string
	for lines := bufio.NewReader(out); len(values) < 3; {
		line, err := lines.ReadString('\n')
		m.check(err)
		values = append(values, strings.Fields(line)[1])
	}
	return values[0], &authn.Basic{Username: values[1], Password: values[2]}
}

// pushThroughProxy pushes with the library of crane.
func (m *member) pushThroughProxy(site string) {
	address, account := m.startProxy(site)
	image, err := random.Image(1000, 8)
	m.check(err)
	push := func(path string, account authn.Authenticator) error {
		ref, err := name.ParseReference(address + "/" + path)
		m.check(err)
		return remote.Write(ref, image, remote.WithAuth(account), remote.WithJobs(8))
	}
	says(m.t, push("apps.example/crane:1", authn.Anonymous), "401")
	says(m.t, push("crane:1", account), "want the full name")
	m.check(push("apps.example/crane:1", account))
}

func (m *member) pullAsHost(want gcr.ImageIndex) {
	dir, err := durable.Open(filepath.Join(m.worker.dir, "identity"), 0o600)
	m.check(err)
	id, err := trust.LoadIdentity(dir)
	m.check(err)
	worker, err := host.Connect(id, nil)
	m.check(err)
	defer worker.Close()
	ref, err := name.ParseReference(m.address + "/apps.example_5000/web:1")
	m.check(err)
	got, err := remote.Index(ref, remote.WithTransport(worker.Transport()))
	m.check(err)
	m.check(validate.Index(got))
	original, err := want.Digest()
	m.check(err)
	if digest, _ := got.Digest(); digest != original {
		m.t.Errorf("the import changed the digest to %s", digest)
	}
	says(m.t, remote.Put(ref, want, remote.WithTransport(worker.Transport())), "hosts can only pull")
	obstacle, err := registry.CheckPull(m.ctx, worker.MultiplexedTransport(), worker.URL(), "apps.example/web:2", false)
	if err != nil || obstacle != "" {
		m.t.Errorf("the check of an imported image returns %q, %v", obstacle, err)
	}

	controller, err := host.Connect(m.controller.identity, nil)
	m.check(err)
	defer controller.Close()
	for transport, want := range map[http.RoundTripper]int{
		controller.Transport(): http.StatusOK, worker.Transport(): http.StatusForbidden,
		m.admin.Transport(): http.StatusForbidden,
	} {
		response, err := (&http.Client{Transport: transport}).Get("https://" + m.address + "/v2/_replica/")
		m.check(err)
		response.Body.Close()
		if response.StatusCode != want {
			m.t.Errorf("the list of blobs has the status %d, want %d", response.StatusCode, want)
		}
	}
}
