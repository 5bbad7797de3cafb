package volume

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"roost/appliance/component/volume/volumetest"
)

// create creates a volume from a snapshot or a volume, or an empty one.
func create(t *testing.T, d *Driver, id, from string, size int64, how *csi.VolumeCapability) (*vol, error) {
	pool, name, _ := strings.Cut(id, "/")
	r := &csi.CreateVolumeRequest{Name: name, Parameters: map[string]string{poolParameter: pool},
		VolumeCapabilities: []*csi.VolumeCapability{how},
		CapacityRange:      &csi.CapacityRange{RequiredBytes: size, LimitBytes: size}}
	if strings.Contains(from, "@") {
		r.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Snapshot{
			Snapshot: &csi.VolumeContentSource_SnapshotSource{SnapshotId: from}}}
	} else if from != "" {
		r.VolumeContentSource = &csi.VolumeContentSource{Type: &csi.VolumeContentSource_Volume{
			Volume: &csi.VolumeContentSource_VolumeSource{VolumeId: from}}}
	}
	got, err := d.CreateVolume(t.Context(), r)
	if have, failure := d.existingSize(t.Context(), image{pool, name}); err == nil && failure == nil &&
		(have != size || got.GetVolume().GetCapacityBytes() != size) {
		t.Errorf("%s has %d bytes and reports %v, want %d", id, have, got, size)
	}
	dir := t.TempDir()
	return &vol{t: t, d: d, id: id, how: how, staging: filepath.Join(dir, "staging")}, err
}

func mustCreate(t *testing.T, d *Driver, id, from string, size int64, how *csi.VolumeCapability) *vol {
	t.Helper()
	v, err := create(t, d, id, from, size, how)
	v.must(err)
	t.Cleanup(func() { _ = Releaser{Cluster: d.Cluster, Log: d.Log}.Release(context.Background()) })
	return v
}

func (v *vol) snapshot(name string) error {
	_, err := v.d.CreateSnapshot(v.t.Context(), &csi.CreateSnapshotRequest{Name: name, SourceVolumeId: v.id})
	return err
}

func (v *vol) removeSnapshot(name string) error {
	_, err := v.d.DeleteSnapshot(v.t.Context(), &csi.DeleteSnapshotRequest{SnapshotId: v.id + "@" + name})
	return err
}

func wantEmpty(t *testing.T) {
	t.Helper()
	if left, err := volumetest.Contents(); err != nil || len(left) > 0 {
		t.Errorf("Ceph still has %q: %v", left, err)
	}
}

// TestCloneOfMountedVolume mounts larger copies of a volume that is in use, also after their sources are deleted.
func TestCloneOfMountedVolume(t *testing.T) {
	needDevices(t)
	for kind, size := range map[string]int64{"ext4": 16 * mib, "xfs": 320 * mib} {
		t.Run(kind, func(t *testing.T) {
			if text, _ := os.ReadFile("/proc/filesystems"); !strings.Contains(string(text), kind) {
				t.Skip("the kernel has no " + kind)
			}
			d := driver(t)
			how := writer(one)
			reader := writer(csi.VolumeCapability_AccessMode_MULTI_NODE_READER_ONLY)
			how.GetMount().FsType = kind
			reader.GetMount().FsType = kind
			v := mustCreate(t, d, "kubernetes/source", "", size, how)
			v.must(v.stage())
			write := func(text string) {
				f, err := os.OpenFile(filepath.Join(v.staging, "file"), os.O_CREATE|os.O_WRONLY|os.O_SYNC, 0o600)
				v.must(err)
				defer f.Close()
				_, err = f.WriteString(text)
				v.must(err)
			}
			check := func(c *vol, want string) {
				t.Helper()
				c.must(c.stage())
				if got, err := os.ReadFile(filepath.Join(c.staging, "file")); err != nil || string(got) != want {
					t.Errorf("%s has %q, want %q: %v", c.id, got, want, err)
				}
				if s, err := usage(c.staging); err != nil || int64(s.Blocks)*s.Bsize <= size {
					t.Errorf("the file system of %s has not grown: %+v, %v", c.id, s, err)
				}
				c.must(c.unstage())
			}
			write("first")
			v.must(v.snapshot("s"))
			write("later")
			clone := mustCreate(t, d, "kubernetes/clone", v.id, 3*size, how)
			check(clone, "later")
			v.must(v.unstage())
			v.must(v.remove())
			restored := mustCreate(t, d, "kubernetes/restored", v.id+"@s", 3*size, reader)
			v.must(v.removeSnapshot("s"))
			check(restored, "first")
			check(clone, "later")
			v.must(restored.remove())
			v.must(clone.remove())
			wantEmpty(t)
		})
	}
}

// TestInterruptedClones interrupts each request after each of its calls to Ceph, and repeats it.
func TestInterruptedClones(t *testing.T) {
	for _, pool := range []string{"kubernetes", sharedPool} {
		t.Run(pool, func(t *testing.T) {
			d := driver(t)
			for n, interrupted := 0, true; interrupted; n++ {
				interrupted = false
				v := mustCreate(t, d, pool+"/source", "", mib, writer(one))
				request := func(f func() error) {
					t.Helper()
					_, err := volumetest.FailAfter(n)
					v.must(err)
					_ = f()
					failed, err := volumetest.FailAfter(-1)
					v.must(err)
					interrupted = interrupted || failed
					v.must(f())
				}
				var clone, restored *vol
				request(func() error { return v.snapshot("s") })
				request(func() (err error) { clone, err = create(t, d, pool+"/a", v.id, 2*mib, v.how); return })
				request(v.remove)
				request(func() (err error) { restored, err = create(t, d, pool+"/b", v.id+"@s", 2*mib, v.how); return })
				request(func() error { return v.removeSnapshot("s") })
				request(clone.remove)
				request(restored.remove)
				wantEmpty(t)
			}
		})
	}
}

// TestCloneDepth restores generations of snapshots, and deletes their ancestors.
func TestCloneDepth(t *testing.T) {
	d := driver(t)
	v := mustCreate(t, d, "kubernetes/0", "", mib, writer(one))
	deepest := 0
	for n := range maxDepth + 2 {
		v.must(v.snapshot("s"))
		depth, err := volumetest.Depth("kubernetes/s" + snapshotSuffix)
		v.must(err)
		deepest = max(deepest, depth)
		from := v.id + "@s"
		if n == 0 { // one level instead of two
			from = v.id
		}
		next := mustCreate(t, d, fmt.Sprint("kubernetes/", n+1), from, mib, v.how)
		v.must(v.remove())
		v.must(v.removeSnapshot("s"))
		v = next
	}
	if deepest != maxDepth {
		t.Errorf("the deepest snapshot has %d ancestors, want %d", deepest, maxDepth)
	}
	v.must(v.remove())
	wantEmpty(t)
}

func TestRefusedClones(t *testing.T) {
	d := driver(t)
	xfs := writer(one)
	xfs.GetMount().FsType = "xfs"
	v := mustCreate(t, d, "kubernetes/source", "", 2*mib, writer(one))
	files := mustCreate(t, d, sharedPool+"/files", "", 2*mib, v.how)
	_, err := d.Cluster.run(t.Context(), "image-meta", "set", v.id, metaFileSystem, "ext4")
	v.must(err)
	v.must(v.snapshot("s"))
	before, _ := volumetest.Contents()
	for _, test := range []struct {
		id, from string
		size     int64
		how      *csi.VolumeCapability
		code     codes.Code
	}{
		{"kubernetes/new", v.id + "@s", mib, v.how, codes.OutOfRange},
		{"kubernetes/new", v.id, mib, v.how, codes.OutOfRange},
		{"kubernetes/new", v.id + "@s", 2 * mib, xfs, codes.InvalidArgument},
		{"kubernetes/new", v.id + "@other", 2 * mib, v.how, codes.NotFound},
		{"kubernetes/new", "kubernetes/other", 2 * mib, v.how, codes.NotFound},
		{"kubernetes/new", "kubernetes/s" + snapshotSuffix, 2 * mib, v.how, codes.NotFound},
		{"kubernetes/new", files.id, 2 * mib, v.how, codes.InvalidArgument},
		{sharedPool + "/new", v.id + "@s", 2 * mib, v.how, codes.InvalidArgument},
		{v.id, v.id + "@s", 2 * mib, v.how, codes.AlreadyExists},
		{files.id, files.id, 2 * mib, v.how, codes.AlreadyExists},
	} {
		if _, err := create(t, d, test.id, test.from, test.size, test.how); status.Code(err) != test.code {
			t.Errorf("%s from %s: %v, want %s", test.id, test.from, err, test.code)
		}
	}
	if err := files.snapshot("s"); status.Code(err) != codes.AlreadyExists {
		t.Errorf("a second snapshot with one name: %v", err)
	}
	v.must((&vol{t: t, d: d, id: "kubernetes/other"}).removeSnapshot("s"))
	if after, err := volumetest.Contents(); err != nil || !slices.Equal(before, after) {
		t.Errorf("Ceph had %q, and has %q: %v", before, after, err)
	}
}

func TestListSnapshots(t *testing.T) {
	d := driver(t)
	a := mustCreate(t, d, "kubernetes/a", "", mib, writer(one))
	b := mustCreate(t, d, sharedPool+"/b", "", mib, writer(one))
	for name, v := range map[string]*vol{"1": a, "2": a, "3": b} {
		v.must(v.snapshot(name))
	}
	for _, test := range []struct {
		request *csi.ListSnapshotsRequest
		want    string // IDs and the next token
	}{
		{&csi.ListSnapshotsRequest{MaxEntries: 2}, "cephfs.data/b@3 kubernetes/a@1 kubernetes/a@2"},
		{&csi.ListSnapshotsRequest{StartingToken: "kubernetes/a@2"}, "kubernetes/a@2 "},
		{&csi.ListSnapshotsRequest{SourceVolumeId: a.id}, "kubernetes/a@1 kubernetes/a@2 "},
		{&csi.ListSnapshotsRequest{SnapshotId: b.id + "@3"}, "cephfs.data/b@3 "},
		{&csi.ListSnapshotsRequest{SnapshotId: "other"}, ""},
	} {
		list, err := d.ListSnapshots(t.Context(), test.request)
		got := ""
		for _, e := range list.GetEntries() {
			got += e.GetSnapshot().GetSnapshotId() + " "
		}
		got += list.GetNextToken()
		if err != nil || got != test.want {
			t.Errorf("%v: got %q, %v", test.request, got, err)
		}
	}
}

func FuzzSnapshots(f *testing.F) {
	f.Add([]byte("kubernetes/pvc-1@snapshot-1 1048576 1798761600000000000\nother\n"))
	f.Add([]byte(`{"status":{"state":"failed","failure":{"errno":"122","error_msg":"Disk quota exceeded"}}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, s := range parseCatalog(b) {
			if again := parseCatalog([]byte(s.key())); len(again) != 1 || again[0] != s {
				t.Errorf("%+v is read back as %+v", s, again)
			}
		}
		if clone, err := parseCloneStatus(b); err == nil && clone.State == "" {
			t.Errorf("%q has no state", b)
		}
	})
}
