package vmimage

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/api"
	"roost/appliance/component/openstack/session"
	"roost/appliance/store"
)

func openStore(t *testing.T) *store.Store {
	t.Helper()
	records, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	return records
}

// manage runs a manager until stop is called or the test ends.
func (f *fixture) manage(records *store.Store) (m *Manager, stop func()) {
	m = New(Config{
		Store: records, Importer: f.Importer,
		Connect:  func(context.Context) (*session.Session, error) { return f.glance.Session, nil },
		Declares: func(_ context.Context, name string) (bool, error) { return name == "declared", nil },
	})
	ctx, cancel := context.WithCancel(f.t.Context())
	var running sync.WaitGroup
	running.Go(func() { m.Run(ctx) })
	stop = func() {
		cancel()
		running.Wait()
	}
	f.t.Cleanup(stop)
	return m, stop
}

// results waits until no import is running. It returns the results of all, and the entries of the audit log.
func (f *fixture) results(m *Manager) (results, audit string) {
	ctx, cancel := context.WithTimeout(f.t.Context(), time.Minute)
	defer cancel()
	m.config.Store.Follow(ctx, m.OperationSource().Tables, 0, time.Minute, func(ctx context.Context) {
		_ = m.config.Store.View(ctx, func(tx *store.Tx) error { // after a failure, the results are empty
			if len(m.runner.Running(tx)) > 0 {
				return nil
			}
			defer cancel()
			for _, op := range m.runner.List(tx) {
				results += op.Status() + ";"
			}
			for _, entry := range store.Records().List(tx) {
				audit += entry.Action + " " + entry.Result + " " + entry.Detail + ";"
			}
			return nil
		})
	})
	return results, audit
}

func expectError(t *testing.T, err error, kind api.Kind, want string) {
	t.Helper()
	if !kind.In(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %s: %s", err, kind, want)
	}
}

func TestUploadResumesAfterRestart(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	by := store.Actor{}
	file := rawDisk()
	r := &api.VMImageRequest{Name: "os", Source: "os.raw", Size: int64(len(file)),
		SHA256: fmt.Sprintf("%X", sha256.Sum256(file)), UEFI: true}
	m, stop := f.manage(openStore(t))
	i, err := m.Add(ctx, by, r)
	if err == nil {
		_, err = m.Write(i.ID, 0, bytes.NewReader(file[:1000]))
	}
	if err != nil {
		t.Fatal(err)
	}
	stop()
	m, _ = f.manage(m.config.Store)
	_, err = m.Write(i.ID, 1000, bytes.NewReader(file[1000:]))
	expectError(t, err, api.NotFound, "add the image again")
	i, err = m.Add(ctx, by, r)
	if err != nil || i.Done != 1000 {
		t.Fatalf("got %+v, %v", i, err)
	}
	_, err = m.Write(i.ID, 0, bytes.NewReader(file))
	expectError(t, err, api.Conflict, "it has 1000 of")
	_, err = m.Write(i.ID, 1000, bytes.NewReader(file))
	expectError(t, err, api.Conflict, "it has 1000 of")
	if _, err := m.Write(i.ID, 1000, bytes.NewReader(file[1000:])); err != nil {
		t.Fatal(err)
	}
	if results, audit := f.results(m); results != "failed;done;" ||
		!strings.Contains(audit, "import vm image failed the controller restarted") ||
		!strings.Contains(audit, "import vm image ok 0 from a file") {
		t.Fatalf("the results are %s, and the audit log has %s", results, audit)
	}
	i, err = m.Add(ctx, by, r)
	if err != nil || i.ID != "0" || i.State != api.VMImageReady || !i.UEFI {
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
	f := newFixture(t)
	ctx := t.Context()
	by := store.Actor{}
	started := make(chan struct{})
	s := f.serve(nil, func(w http.ResponseWriter, r *http.Request) {
		w.Write(rawDisk())
		close(started)
		<-r.Context().Done()
	})
	m, _ := f.manage(openStore(t))
	i, err := m.Add(ctx, by, &api.VMImageRequest{Name: "os", Source: s.Location, SHA256: s.SHA256})
	if err != nil {
		t.Fatal(err)
	}
	<-started
	if err := m.Remove(ctx, by, "os"); err != nil {
		t.Fatal(err)
	}
	f.expectClean(0)
	i, err = m.Get(ctx, i.ID)
	if err != nil || i.ErrorCode != api.CodeCanceled {
		t.Errorf("a client that waits gets %+v, %v", i, err)
	}
	_, err = m.Get(ctx, "os")
	expectError(t, err, api.NotFound, "roost vm image list")
}

func TestEndsOfUploads(t *testing.T) {
	f := newFixture(t)
	file := rawDisk()
	m, _ := f.manage(openStore(t))
	r := &api.VMImageRequest{Name: "os", Source: "os.raw", Size: int64(len(file)),
		SHA256: fmt.Sprintf("%x", sha256.Sum256(file))}
	begin := func() (id string) {
		i, err := m.Add(t.Context(), store.Actor{}, r)
		if err == nil {
			_, err = m.Write(i.ID, 0, bytes.NewReader(file[:1000]))
		}
		if err != nil {
			t.Fatal(err)
		}
		return i.ID
	}
	id := begin()
	if _, err := m.OperationSource().Cancel(t.Context(), store.Actor{}, m.job(id).operation); err != nil {
		t.Fatal(err)
	}
	if results, _ := f.results(m); results != "canceled;" {
		t.Errorf("after the cancellation, the results are %s", results)
	}
	f.expectClean(0)
	if i, err := m.Write(id, 1000, bytes.NewReader(file[1000:])); err != nil || i.ErrorCode != api.CodeCanceled {
		t.Errorf("the client gets %+v, %v", i, err)
	}

	begin()
	m.expire(func(api.VMImage, time.Duration) bool { return true })
	if results, _ := f.results(m); results != "canceled;failed;" {
		t.Errorf("after the client has left, the results are %s", results)
	}
}

func TestInterruptedImportIsReplaced(t *testing.T) {
	f := newFixture(t)
	ctx := t.Context()
	err := images.Create(ctx, f.glance.Session.Service("image"), images.CreateOpts{Name: "os",
		Visibility: new(images.ImageVisibilityPublic), Properties: map[string]string{sourceProperty: "os.raw"}}).Err
	m, _ := f.manage(openStore(t))
	if i, failure := m.Get(ctx, "os"); err != nil || failure != nil || i.ErrorCode != api.CodeInterrupted {
		t.Fatalf("got %+v, %v, %v", i, err, failure)
	}
	_, err = m.Add(ctx, store.Actor{}, &api.VMImageRequest{Name: "os", Source: f.serve(rawDisk(), nil).Location})
	if results, _ := f.results(m); err != nil || results != "done;" || len(f.glance.Images()) != 1 {
		t.Errorf("got %v, %v", err, f.glance.Images())
	}
}

func TestInvalidRequests(t *testing.T) {
	f := newFixture(t)
	m, _ := f.manage(openStore(t))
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
