package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/backup/worker"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/component/workload"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/test/scenario"
)

var alice = store.Actor{Name: "operator/alice"}

// site is a manager with fakes of OpenStack, of backupd and of the host c1.
type site struct {
	*Manager
	t          *testing.T
	stop       func()
	deactivate func() // is stop without the wait

	mu       sync.Mutex
	requests []string
	onSave   func(ctx context.Context, item *worker.Item) error
	onVerify func(ctx context.Context, backup string) error
	onCall   func(ctx context.Context, r worker.Request) error // precedes each request
	backups  []api.DataBackup
	files    map[string]string // by BACKUP/NAME
	damage   string            // that hides backups
	pods     []api.Workload
	thaw     error
	pruning  error    // of the next attempt
	lost     []string // images
	target   error    // of every request that needs the target
}

func (s *site) Sources(context.Context) ([]vm.Source, error) {
	return []vm.Source{
		{Kind: "vm", ID: "1", Name: "web", Host: "c1"}, {Kind: "vm", ID: "2", Name: "test-a", Host: "c1"},
		{Kind: "vm", ID: "3", Name: "old", Unsaved: "the local disk", Outside: true},
		{Kind: "volume", ID: "4", Name: "deleted"}, {Kind: "volume", ID: "5", Idle: true},
		{Kind: "vm", ID: "6", Name: "lost", Host: "c2"},
	}, nil
}

func (s *site) Describe(_ context.Context, source *vm.Source) (bool, error) {
	source.Disks = []vm.SourceDisk{{Name: "disk", Image: vm.VolumeImage(source.ID)}}
	return source.Name != "deleted", nil
}

// Restore only replaces disks.
func (s *site) Restore(ctx context.Context, op *operation.Handle, _ store.Actor, in *vm.Restoration) error {
	if in.Replaced == nil {
		return errors.ErrUnsupported
	}
	if err := op.CancelableStep(ctx, "restoring the disks"); err != nil {
		return err
	}
	return in.Overwrite(ctx)
}

// cluster is Kubernetes with a claim in Ceph and one of another driver.
type cluster struct{ Cluster }

func (cluster) List(context.Context) ([]kubernetes.Claim, error) {
	return []kubernetes.Claim{
		{Namespace: "shop", Name: "db", Volume: "pv", Storage: kubernetes.InRBD, Handle: "kubernetes/pv", Host: "c1",
			Format: "ext4"},
		{Namespace: "shop", Name: "nfs", Volume: "other"},
	}, nil
}

func (s *site) Poll(ctx context.Context, _ string, in *api.Poll) (*api.PollResponse, error) {
	return s.Polls.Serve(ctx, "id-1", in)
}

type fakeWorker func(worker.Request, *worker.Response) error

func (f fakeWorker) Close() {}

func (f fakeWorker) Call(r worker.Request) (*worker.Response, error) {
	out := &worker.Response{}
	return out, f(r, out)
}

func (s *site) startWorker(ctx context.Context, config worker.Config, _ bool) (Worker, error) {
	s.record(fmt.Sprint("start create=", config.Create))
	return fakeWorker(func(r worker.Request, out *worker.Response) (err error) {
		s.mu.Lock()
		onSave := s.onSave
		target := s.target
		backups := slices.Clone(s.backups)
		lost := slices.Clone(s.lost)
		onVerify := s.onVerify
		files := s.files
		damage := s.damage
		onCall := s.onCall
		s.mu.Unlock()
		if onCall != nil {
			if err := onCall(ctx, r); err != nil {
				return err
			}
		}
		switch {
		case r.Sweep != nil:
			s.record(fmt.Sprint("sweep ", r.Sweep.Items, " blind=", r.Sweep.Blind))
		case r.Describe != "" && !slices.Contains(lost, r.Describe):
			out.Image = &rbd.Image{}
		case r.Snapshot != nil:
			s.record("snapshot " + r.Snapshot.Image)
		case target != nil:
			return target
		case r.List:
			out.Backups.Items = backups
			out.Backups.Incomplete = damage
		case r.File != nil && files[r.File.Backup+"/"+r.File.Name] != "":
			out.Data = []byte(files[r.File.Backup+"/"+r.File.Name])
		case r.File != nil && r.File.Name == itemsFile:
			out.Data = []byte(`["rbd/volumes/kept", "claim/newer"]`)
		case r.File != nil:
			out.Data = []byte(`{"persistentVolume": {"spec": {"csi": {"driver": "rbd.roost.local"}}}}`)
		case r.Restore != nil:
			s.record(fmt.Sprint("restore ", r.Restore.Backup, " to ", r.Restore.Images[0].Name))
		case r.Verify != "":
			s.record("verify " + r.Verify)
			if onVerify != nil {
				return onVerify(ctx, r.Verify)
			}
		case r.Save != nil && onSave != nil:
			return onSave(ctx, r.Save)
		case r.Save != nil:
			s.record(fmt.Sprint("save ", r.Save.ID, " ", r.Save.Consistency))
		case r.Forget:
			s.record("forget")
		case r.Prune != nil:
			s.record(fmt.Sprint("prune ", *r.Prune))
			s.with(func() {
				err = s.pruning
				s.pruning = nil
			})
			return err
		}
		return nil
	}), nil
}

func (s *site) record(request string) { s.with(func() { s.requests = append(s.requests, request) }) }

func (s *site) with(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func newSite(t *testing.T) *site {
	records, err := store.Open(t.Context(), store.Config{Dir: t.TempDir(), Name: "c"})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(records.Close)
	s := &site{t: t}
	s.Manager = New(Config{
		Store: records, Site: store.SiteRevisions().Last, Cloud: s, Cluster: cluster{}, Start: s.startWorker,
		Workloads:  s.workloads,
		BackUpSite: func(context.Context, time.Duration) (string, error) { return "site.backup", nil },
	})
	s.waits = waits{poll: time.Millisecond, components: time.Hour, overtaking: time.Hour}
	s.report(api.Ready)
	s.configure(nil)
	s.activate()
	return s
}

func (s *site) workloads(context.Context, workload.Filter) (*api.Workloads, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return &api.Workloads{Items: slices.Clone(s.pods)}, nil
}

// report sets the state of the components of c1.
func (s *site) report(state api.State) {
	h := &api.Host{ID: "id-1", Name: "c1"}
	for _, name := range []string{"ceph", "kubernetes", "openstack-controller"} {
		h.Components = append(h.Components, api.Component{Name: name, State: state, Step: "OSDs", Since: time.Now()})
	}
	s.update(func(tx *store.Tx) { store.Hosts().Put(tx, h) })
}

func (s *site) activate() {
	ctx, cancel := context.WithCancel(s.t.Context())
	var group sync.WaitGroup
	group.Go(func() { s.Run(ctx) })
	agent := &Agent{Site: s, Capture: func(context.Context, openstack.CaptureOrder) (*openstack.Capture, error) {
		return &openstack.Capture{Consistency: api.ConsistencyFrozen}, nil
	}}
	agent.Freeze = func(_ context.Context, volume string) (func() error, error) {
		s.record("freeze " + volume)
		return func() (err error) {
			s.record("thaw")
			s.with(func() { err = s.thaw })
			return err
		}, nil
	}
	group.Go(func() { agent.Run(ctx) })
	s.deactivate = cancel
	s.stop = func() { cancel(); group.Wait() }
	s.t.Cleanup(s.stop)
}

func (s *site) update(change func(*store.Tx)) {
	s.t.Helper()
	if _, err := s.config.Store.Update(s.t.Context(), func(tx *store.Tx) error { change(tx); return nil }); err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) configure(data *spec.DataBackup) {
	config := &spec.SiteConfig{Backup: &spec.BackupTarget{Data: data}}
	config.OpenStack = &spec.OpenStack{}
	config.Ceph = &spec.Ceph{}
	config.Kubernetes = &spec.Kubernetes{}
	s.update(func(tx *store.Tx) {
		store.SiteRevisions().Put(tx, &spec.SiteRevision{Revision: tx.Revision() + 1, Config: config})
	})
}

func settings() *spec.DataBackup {
	return &spec.DataBackup{SMB: &spec.SMBShare{Server: "nas"}, Exclude: []string{"vm/test-*"}}
}

// await waits for a state of the record, which may be nil, and returns the requests since the last call.
func (s *site) await(done func(*store.Tx, *api.DataBackupStatus) bool) (requests string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()
	s.config.Store.Follow(ctx, []string{kind, restoreKind}, 0, time.Minute, func(context.Context) {
		s.config.Store.View(ctx, func(tx *store.Tx) error {
			if done(tx, store.DataBackups().Get(tx, kind)) {
				cancel()
			}
			return nil
		})
	})
	if ctx.Err() != context.Canceled {
		s.t.Fatal("timed out")
	}
	s.with(func() {
		requests = strings.Join(s.requests, "; ")
		s.requests = nil
	})
	return requests
}

func removed(_ *store.Tx, status *api.DataBackupStatus) bool { return status == nil }

func ended(tx *store.Tx, status *api.DataBackupStatus) bool {
	job, _ := next(tx, cmp.Or(status, &api.DataBackupStatus{}))
	return status != nil && job == nil
}

func (s *site) runAgain() string {
	s.t.Helper()
	if _, err := s.Start(s.t.Context(), alice); err != nil {
		s.t.Fatal(err)
	}
	return s.await(ended)
}

// wantAlarms compares the conditions at a time from now.
func (s *site) wantAlarms(after time.Duration, want ...string) {
	s.t.Helper()
	var got []string
	s.config.Store.View(s.t.Context(), func(tx *store.Tx) error {
		config, status, _ := s.load(tx)
		for _, c := range conditions(config, status, nil, waitReason(tx), tx.Now().Add(after)) {
			scenario.SawAlarm(s.t, c.Kind)
			got = append(got, c.Text)
		}
		return nil
	})
	if !slices.EqualFunc(got, want, strings.HasPrefix) {
		s.t.Errorf("got %q, want %q", got, want)
	}
}

const incomplete = "backups do not contain the volume of claim/shop/nfs, the local disk of vm/old"

func TestRun(t *testing.T) {
	s := newSite(t)
	if next, err := s.reconcile(t.Context(), 1); next != nil || err != nil {
		t.Errorf("without the setting: %v, %v", next, err)
	}
	if _, err := s.Start(t.Context(), alice); err != errNotConfigured {
		t.Error(err)
	}
	s.configure(settings())
	want := "start create=true; save site stopped; freeze kubernetes/pv; snapshot kubernetes/pv; thaw; save pv frozen; " +
		"save 1 frozen; snapshot cinder/volume-5; save 5 stopped; snapshot cinder/volume-6; save 6 crash; " +
		"sweep [claim/pv vm/1 volume/4 volume/5 vm/6] blind=false; prune {36 7 4 6}"
	if got := s.await(ended); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	s.wantAlarms(0, incomplete)
	s.wantAlarms(maxAge, "no backup of data has completed since", incomplete)

	s.with(func() { s.thaw = errors.New("too late") })
	if got := s.runAgain(); !strings.Contains(got, "save pv crash") {
		t.Error(got)
	}

	s.with(func() { s.target = errors.New("no route to host") })
	if got := s.runAgain(); got != "start create=false; sweep [] blind=true" {
		t.Error(got)
	}
	s.wantAlarms(0, "the last backup of data has failed: no route to host", incomplete)

	s.configure(nil)
	if got := s.await(removed); !strings.HasSuffix(got, "sweep [] blind=false") {
		t.Error(got)
	}
}

func TestFailedItem(t *testing.T) {
	s := newSite(t)
	s.onSave = func(_ context.Context, item *worker.Item) error {
		return map[string]error{"web": errors.New("I/O error")}[item.Name]
	}
	s.configure(settings())
	s.await(ended)
	s.wantAlarms(0, "the last backup of data has failed: vm/web: I/O error", incomplete)
	if status, _ := s.Status(t.Context()); status.Run.Succeeded != 5 || !status.Complete.IsZero() {
		t.Errorf("%+v", status.Run)
	}
	s.with(func() { s.onSave = nil })
	s.runAgain()
	s.wantAlarms(0, incomplete)
}

func TestCancelKeepsAlarms(t *testing.T) {
	s := newSite(t)
	s.configure(settings())
	s.await(ended)
	s.stop()
	cancel := func(action string) {
		_, err := s.begin(t.Context(), alice, action, api.BackupJob{})
		if _, failure := s.Cancel(t.Context(), alice); err != nil || failure != nil {
			t.Fatal(err, failure)
		}
	}
	cancel(ActionRun)
	cancel(ActionVerify)
	s.wantAlarms(0, incomplete)
	s.wantAlarms(maxAge, "no backup of data has completed since", incomplete)

	for _, c := range []struct{ action, alarm string }{
		{ActionVerify, "the last verification of the backups has failed: I/O error"},
		{ActionRun, "the last backup of data has failed: I/O error"},
	} {
		s.update(func(tx *store.Tx) {
			job := s.addJob(tx, storedStatus(tx), alice, c.action, "")
			s.runners[c.action].End(tx, job.ID, errors.New("I/O error"))
		})
		cancel(c.action)
		s.wantAlarms(0, c.alarm, incomplete)
	}
}

func TestFailover(t *testing.T) {
	s := newSite(t)
	saving := make(chan struct{})
	s.onSave = func(ctx context.Context, _ *worker.Item) error {
		close(saving)
		<-ctx.Done()
		return worker.ErrStopped
	}
	s.configure(settings())
	<-saving
	if _, err := s.Verify(t.Context(), alice, &api.BackupVerification{}); !api.Conflict.In(err) {
		t.Errorf("a second job: %v", err)
	}
	if _, err := s.Start(t.Context(), alice); !api.Conflict.In(err) {
		t.Errorf("a second run: %v", err)
	}
	s.stop()
	s.onSave = nil
	s.activate()
	if got := s.await(ended); !strings.Contains(got, "save 1 frozen") {
		t.Error(got)
	}
	s.wantAlarms(0, incomplete)
}

func TestIsDue(t *testing.T) {
	now := time.Date(2026, 3, 2, 12, 0, 0, 0, time.UTC)
	ago := func(hours time.Duration) time.Time { return now.Add(-hours * time.Hour) }
	minutes := func(n time.Duration) time.Time { return now.Add(-n * time.Minute) }
	for name, c := range map[string]struct {
		last api.BackupJob
		want bool
	}{
		"today":             {api.BackupJob{Started: ago(10)}, false},
		"missed":            {api.BackupJob{Started: ago(11)}, true},
		"canceled":          {api.BackupJob{Started: ago(1), Ended: ago(1), ErrorCode: api.CodeCanceled}, false},
		"a clock went back": {api.BackupJob{Started: ago(-9000)}, true},
		"just failed":       {api.BackupJob{Started: ago(1), Ended: now, Error: "down"}, false},
		"failed":            {api.BackupJob{Started: ago(1), Ended: ago(1), Error: "down"}, true},
		"failed again":      {api.BackupJob{Completes: ago(2), Started: ago(1), Ended: minutes(30), Failed: 1}, false},
		"and waited":        {api.BackupJob{Completes: ago(3), Started: ago(1), Ended: minutes(50), Failed: 1}, true},
		"yesterday's":       {api.BackupJob{Completes: ago(34), Started: ago(1)}, true},
		"an item failed":    {api.BackupJob{Started: ago(2), Ended: ago(2), Failed: 1}, true},
	} {
		if c.last.Error != "" || c.last.Failed > 0 {
			c.last.State = api.Failed
		}
		status := &api.DataBackupStatus{Run: &c.last}
		got := isDue(settings(), status, now) || needsRepetition(status, now)
		if got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestOwnGatewayIsRefused(t *testing.T) {
	for endpoint, refused := range map[string]bool{"https://10.0.0.10:7480": true, "https://10.0.0.1": false} {
		if err := checkBucket(&spec.S3Bucket{Endpoint: endpoint}, []string{"10.0.0.10/24"}); (err != nil) != refused {
			t.Errorf("%s: %v", endpoint, err)
		}
	}
}
