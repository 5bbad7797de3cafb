package diskusage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"roost/appliance/api"
)

const mib = 1 << 20

const domain = `<domain type='kvm'><name>instance-00000001</name><uuid>u-1</uuid><metadata>
<nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1"><nova:name>till</nova:name></nova:instance>
</metadata></domain>`

// newHost returns a host with a pod, a VM, a volume and a service's data.
func newHost(t *testing.T) Host {
	dir := t.TempDir()
	write := func(name string, content []byte) {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	random := rand.NewChaCha8([32]byte{})
	for name, size := range map[string]int{
		"log/pods/shop_web-0_p-1/web/0.log":                              1,
		"log/containers/web-0_shop_web-server-c1.log":                    0,
		"lib/kubelet/pods/p-1/volumes/kubernetes.io~empty-dir/tmp/a":     2,
		"lib/kubelet/pods/p-1/volumes/kubernetes.io~csi/pvc-1/mount/db":  9,
		"lib/containerd/io.containerd.snapshotter.v1.overlayfs/1/fs/lib": 2,
		"lib/containerd/io.containerd.snapshotter.v1.overlayfs/2/fs/big": 7,
		"lib/roost/volumes/pvc-1":                                        5,
		"lib/nova/instances/u-1/disk":                                    4,
		"lib/roost/control/depot/blobs/a":                                3,
		"lib/till/sales/db":                                              1,
	} {
		content := make([]byte, size*mib)
		random.Read(content)
		write(name, content)
	}
	write(domainDir+"/instance-00000001.xml", []byte(domain))
	write("lib/till/sparse", nil)
	err := errors.Join(
		os.Link(dir+"/lib/till/sales/db", dir+"/lib/till/again"), os.Truncate(dir+"/lib/till/sparse", 100*mib),
		os.Symlink(dir+"/lib/nova", dir+"/lib/till/elsewhere"),
	)
	if err != nil {
		t.Fatal(err)
	}
	return Host{
		Var: dir, Mounts: []string{"/var/lib/kubelet/pods/p-1/volumes/kubernetes.io~csi/pvc-1/mount"},
		Snapshots: func(context.Context) (string, error) {
			return fmt.Sprintf("KEY SIZE INODES\nsha256:ab %d 2\nc1  %d  2\n", 2*mib, 7*mib), nil
		},
	}
}

// large returns the MiB of the items that have at least one.
func large(usage *api.DiskUsage) map[string]int64 {
	sizes := map[string]int64{}
	for _, item := range usage.Items {
		if item.Bytes >= mib && item.Kind != kindUnaccounted {
			sizes[item.Kind+" "+item.Name] = item.Bytes / mib
		}
	}
	return sizes
}

func TestMeasure(t *testing.T) {
	usage, err := Measure(t.Context(), newHost(t))
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]int64{
		"pod shop/web-0": 10, "volume pvc-1 of pod shop/web-0": 5, "vm till": 4, "releases depot": 3,
		"images container images": 2, "other /var/lib/till": 1,
	}
	if !maps.Equal(large(usage), want) || usage.Items[0].Kind != kindPod || len(usage.Notes) > 0 {
		t.Errorf("the usage is %+v", usage)
	}
	if len(usage.Files) != largestFiles || !strings.HasSuffix(usage.Files[0].Path, "/2/fs/big") {
		t.Errorf("the largest files are %+v", usage.Files)
	}
}

func TestIncompleteMeasurement(t *testing.T) {
	host := newHost(t)
	host.Snapshots = func(context.Context) (string, error) { return "", errors.New("containerd is down") }
	usage, err := Measure(t.Context(), host)
	if err != nil || large(usage)["images container images"] != 9 || len(usage.Notes) != 1 {
		t.Errorf("without containerd: %+v, %v", usage, err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	usage, err = Measure(ctx, host)
	if err != nil || len(large(usage)) != 0 || len(usage.Notes) != 1 {
		t.Errorf("without time: %+v, %v", usage, err)
	}
}

// TestSummary: the items add up to the space in use, and include the owners with the most bytes and the most files.
func TestSummary(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		amounts := map[owner]amount{{kindPod, "bytes"}: {2000, 1}, {kindPod, "files"}: {0, 2000}}
		used := 2000 + random.Int64N(2)*100
		for i := range random.IntN(60) {
			a := amount{random.Int64N(1000), 1 + random.Int64N(1000)}
			amounts[owner{kindVM, fmt.Sprint(i)}] = a
			used += a.bytes
		}
		items := summarize(amounts, used)
		for _, item := range items {
			used -= item.Bytes
		}
		hasFiles := slices.ContainsFunc(items, func(item api.DiskUser) bool { return item.Name == "files" })
		if used != 0 || items[0].Name != "bytes" || !hasFiles || len(items) > itemsBySize+itemsByFiles+2 {
			t.Fatalf("seed %d: %d bytes are missing in %+v", seed, used, items)
		}
	}
}
