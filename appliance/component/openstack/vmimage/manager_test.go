package vmimage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"net/http"
	"strings"
	"testing"

	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/api"
	"roost/appliance/store"
)

// manage runs a manager. The channel receives the result of each import.
func (f *fixture) manage() (*Manager, <-chan string) {
	results := make(chan string, 10)
	m := New(Config{
		Importer: f.Importer, Log: slog.New(slog.DiscardHandler),
		Connect:  func(context.Context) (*Cloud, error) { return f.cloud, nil },
		Declares: func(_ context.Context, name string) (bool, error) { return name == "declared", nil },
		Audit: func(_ context.Context, _ store.Actor, action, _, result, _ string) error {
			if action == "import vm image" {
				results <- result
			}
			return nil
		},
	})
	ended := make(chan error)
	go func() { ended <- m.Run(f.t.Context()) }()
	f.t.Cleanup(func() { <-ended })
	return m, results
}

func expectError(t *testing.T, err error, kind api.Kind, want string) {
	t.Helper()
	if !kind.In(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s: %s", err, kind, want)
	}
}

func TestUploadResumesAfterRestart(t *testing.T) {
	f, ctx, by, file := newFixture(t), t.Context(), store.Actor{}, rawDisk()
	r := &api.VMImageRequest{Name: "os", Source: "os.raw", Size: int64(len(file)),
		SHA256: fmt.Sprintf("%X", sha256.Sum256(file)), UEFI: true}
	m, _ := f.manage()
	i, err := m.Add(ctx, by, r)
	if err == nil {
		_, err = m.Write(i.ID, 0, bytes.NewReader(file[:1000]))
	}
	if err != nil {
		t.Fatal(err)
	}
	m, results := f.manage()
	_, err = m.Write(i.ID, 1000, bytes.NewReader(file[1000:]))
	expectError(t, err, api.NotFound, "add the image again")
	if i, err = m.Add(ctx, by, r); err != nil || i.Done != 1000 {
		t.Fatalf("got %+v, %v", i, err)
	}
	_, err = m.Write(i.ID, 0, bytes.NewReader(file))
	expectError(t, err, api.Conflict, "it has 1000 of")
	_, err = m.Write(i.ID, 1000, bytes.NewReader(file))
	expectError(t, err, api.Conflict, "it has 1000 of")
	if _, err := m.Write(i.ID, 1000, bytes.NewReader(file[1000:])); err != nil || <-results != "ok" {
		t.Fatal(err)
	}
	j := m.job(i.ID)
	func() { // wait until it has ended
		j.working.Lock()
		defer j.working.Unlock()
	}()
	if i, err = m.Add(ctx, by, r); err != nil || i.ID != "0" || i.State != api.VMImageReady || !i.UEFI {
		t.Errorf("the same request returns %+v, %v", i, err)
	}
	f.expectClean(1)
	r.UEFI = false
	_, err = m.Add(ctx, by, r)
	expectError(t, err, api.Conflict, "another image has that name")
	f.glance.Set(100, "0")
	expectError(t, m.Remove(ctx, by, "os"), api.Conflict, "cannot remove image os: disks of VMs")
}

func TestSnapshotsAreMarked(t *testing.T) {
	properties := map[string]any{"roost_snapshot": "keepme", "roost_snapshot_of": "uuid"}
	if i := describe(images.Image{Name: "web@keepme", Properties: properties}); i.Snapshot != "keepme" ||
		i.SnapshotOf != "uuid" {
		t.Errorf("a snapshot is %+v", i)
	}
	if i := describe(images.Image{Name: "derived", Properties: properties}); i.Snapshot != "" || i.SnapshotOf != "" {
		t.Errorf("an image that derives from a snapshot is %+v", i)
	}
}

func TestRemoveCancelsDownload(t *testing.T) {
	f, ctx, by, started := newFixture(t), t.Context(), store.Actor{}, make(chan struct{})
	s := f.serve(nil, func(w http.ResponseWriter, r *http.Request) {
		w.Write(rawDisk())
		close(started)
		<-r.Context().Done()
	})
	m, _ := f.manage()
	i, err := m.Add(ctx, by, &api.VMImageRequest{Name: "os", Source: s.Location, SHA256: s.SHA256})
	if err != nil {
		t.Fatal(err)
	}
	<-started
	if err := m.Remove(ctx, by, "os"); err != nil {
		t.Fatal(err)
	}
	f.expectClean(0)
	if i, err = m.Get(ctx, i.ID); err != nil || i.ErrorCode != api.CodeCanceled {
		t.Errorf("a client that waits gets %+v, %v", i, err)
	}
	_, err = m.Get(ctx, "os")
	expectError(t, err, api.NotFound, "roost vm image list")
}

func TestInterruptedImportIsReplaced(t *testing.T) {
	f, ctx := newFixture(t), t.Context()
	err := images.Create(ctx, f.cloud.Glance, images.CreateOpts{Name: "os",
		Visibility: new(images.ImageVisibilityPublic), Properties: map[string]string{sourceProperty: "os.raw"}}).Err
	m, results := f.manage()
	if i, failure := m.Get(ctx, "os"); err != nil || failure != nil || i.ErrorCode != api.CodeInterrupted {
		t.Fatalf("got %+v, %v, %v", i, err, failure)
	}
	_, err = m.Add(ctx, store.Actor{}, &api.VMImageRequest{Name: "os", Source: f.serve(rawDisk(), nil).Location})
	if err != nil || <-results != "ok" || len(f.glance.Images()) != 1 {
		t.Errorf("got %v, %v", err, f.glance.Images())
	}
}

func TestInvalidRequests(t *testing.T) {
	f := newFixture(t)
	m, _ := f.manage()
	sum := strings.Repeat("0", 64)
	for want, r := range map[string]api.VMImageRequest{
		"want a name":     {Name: "<b>", Source: "os.raw", Size: 1, SHA256: sum},
		"https URL":       {Name: "os", Source: "file://" + f.Dir},
		"SHA-256":         {Name: "os", Source: "os.raw", Size: 1},
		"SHA-512":         {Name: "os", Source: "os.raw", Size: 1, SHA256: sum, SHA512: sum},
		"at most 1 TiB":   {Name: "os", Source: "os.raw", Size: 2 << 40, SHA256: sum},
		"state partition": {Name: "os", Source: "os.raw", Size: 2 << 30, SHA256: sum},
		"declares it":     {Name: "declared", Source: "os.raw", Size: 1, SHA256: sum},
	} {
		if _, err := m.Add(t.Context(), store.Actor{}, &r); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	if list := m.imports(); len(list) > 0 {
		t.Errorf("imports %v remain", list)
	}
}
