package data

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/poll"
	"roost/appliance/backup/worker"
	"roost/appliance/component/registry"
	"roost/appliance/component/workload"
	"roost/appliance/linux/egress"
	"roost/appliance/operation"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// The actions of the audit log. They are stored, and never change.
const (
	ActionRun      = "back up data"
	ActionFrequent = "back up changed data"
	ActionVerify   = "verify backups of data"
	ActionRestore  = "restore data"
	ActionForget   = "delete damaged backups of data"
	ActionCancel   = "cancel job of backups"
	ActionBrowse   = "request list of files in backup"
	ActionFetch    = "request files of backup"
)

const (
	kind        = store.DataBackupKind
	restoreKind = store.DataRestoreKind
	maxError    = 400 // bytes
)

// Worker is a [worker.Process].
type Worker interface {
	Call(worker.Request) (*worker.Response, error)
	Close()
}

// Config configures a [Manager]. All but Workloads, Check and Log are required.
type Config struct {
	Store   *store.Store
	Site    func(*store.Tx) *spec.SiteRevision // returns nil on a seed
	Name    string                             // name of the site
	Cloud   Cloud
	Cluster Cluster
	// LocalCluster is needed only to restore local volumes on another host.
	LocalCluster LocalCluster
	Registry     *registry.Registry // nil: the site has none
	CephUsers    func(context.Context) (CephUsers, error)
	// Workloads lists the VMs and pods.
	Workloads func(context.Context, workload.Filter) (*api.Workloads, error)
	// BackUpSite returns the path of a backup of the site. It creates one unless it has one younger than maxAge.
	BackUpSite func(ctx context.Context, maxAge time.Duration) (string, error)
	// Start adds the site's secrets to a configuration, and starts a worker with it.
	Start func(ctx context.Context, config worker.Config, useCeph bool) (Worker, error)
	// Check returns an error while the site must not write to its target.
	Check func(*store.Tx) error
	Dir   string // a directory on the controller's own disk
	Log   *slog.Logger
}

// Manager serves the requests for backups of data, and runs their jobs.
type Manager struct {
	Polls *poll.Server[result, order] // serves [Topic]

	config  Config
	runners map[string]*operation.Runner // by action
	reading chan struct{}                // limits the workers of requests, whose memory counts as the control plane's
	foreign sync.Map                     // *api.DataRepository by the ID of a restore that has not started

	underWay atomic.Value // ID of the job that is past its first step, so that a request cannot join it

	paged atomic.Pointer[api.DataBackups] // the last list that had several pages, for a short time
	waits waits

	browser   browser
	downloads chan struct{} // limits the workers that send files

	transfers sync.Map  // *transfer by its transferKey, until its host connects
	activated time.Time // start of [Manager.Run]; only its jobs read it
}

// waits are the times for which a job waits.
type waits struct {
	poll       time.Duration // pause between two checks
	reports    time.Duration // wait after the activation, for the hosts to replace their states from before a power cut
	components time.Duration // wait for components that are starting
	workloads  time.Duration // wait for one more workload to run again
	removal    time.Duration // pause between attempts to remove the snapshots, while the site waits for its data
	overtaking time.Duration // time of a run after which the items with shorter intervals go first
}

// New returns a manager.
func New(config Config) *Manager {
	config.Log = cmp.Or(config.Log, slog.New(slog.DiscardHandler))
	if config.Check == nil {
		config.Check = func(*store.Tx) error { return nil }
	}
	if config.Workloads == nil {
		config.Workloads = func(context.Context, workload.Filter) (*api.Workloads, error) {
			return &api.Workloads{}, nil
		}
	}
	return &Manager{
		Polls: poll.NewServer[result, order](), config: config, reading: make(chan struct{}, 2),
		runners: newRunners(config.Store), downloads: make(chan struct{}, 2),
		waits: waits{
			poll: 3 * time.Second, reports: 15 * time.Second, components: 20 * time.Minute, workloads: 10 * time.Minute,
			removal: time.Minute, overtaking: time.Minute,
		},
	}
}

// Forget removes the jobs from the store of a drill. It keeps a status, without which no workload waits for its data.
func Forget(tx *store.Tx) {
	if status := store.DataBackups().Get(tx, kind); status != nil {
		store.DataBackups().PutAs(tx, kind, &api.DataBackupStatus{Recovered: status.Recovered, ReadOnly: true})
	}
	for _, id := range restores().IDs(tx) {
		restores().Delete(tx, id)
	}
}

var errNotConfigured error = &api.Problem{
	Kind: api.Conflict, Detail: "cannot use backups of data: the site has no target for them",
	Hint: "run roost backup setup",
}

// load returns the site's configuration, and the status for its target.
func (m *Manager) load(tx *store.Tx) (*spec.SiteConfig, *api.DataBackupStatus, error) {
	site := m.config.Site(tx)
	if site == nil || site.Config.DataBackup() == nil {
		return nil, nil, errNotConfigured
	}
	status := store.DataBackups().Get(tx, kind)
	target := site.Config.DataBackup().Target().String()
	if s3 := site.Config.DataBackup().S3; s3 != nil {
		target += " at " + s3.Endpoint
	}
	if status == nil {
		status = &api.DataBackupStatus{Recovered: store.Placement(tx).Emptied}
	}
	if status.Target != target {
		status = &api.DataBackupStatus{Target: target, Since: tx.Now(), Recovered: status.Recovered}
	}
	status.ReadOnly = site.Config.DataBackup().ReadOnly
	if status.ReadOnly || site.Config.DataBackup().LockDays == 0 {
		status.Lock = nil
	}
	if status.ReadOnly && status.Run != nil {
		status.Run = nil
		status.Frequent = nil
		status.Failure = ""
	}
	return site.Config, status, nil
}

// Status returns the status, with the last jobs.
func (m *Manager) Status(ctx context.Context) (status *api.DataBackupStatus, err error) {
	err = m.config.Store.View(ctx, func(tx *store.Tx) error { _, status, err = m.load(tx); return err })
	return status, err
}

// Start starts a backup of all items, or returns one that has only just started.
func (m *Manager) Start(ctx context.Context, by store.Actor) (*api.BackupJob, error) {
	return m.begin(ctx, by, ActionRun, api.BackupJob{})
}

// ForgetDamaged starts a backup of all items, which then deletes the backups that are still damaged.
func (m *Manager) ForgetDamaged(ctx context.Context, by store.Actor) (*api.BackupJob, error) {
	return m.begin(ctx, by, ActionRun, api.BackupJob{ForgetDamaged: true})
}

// Verify starts a verification.
func (m *Manager) Verify(ctx context.Context, by store.Actor, in *api.BackupVerification) (*api.BackupJob, error) {
	if in.Backup == "" {
		return m.begin(ctx, by, ActionVerify, api.BackupJob{})
	}
	all, err := m.list(ctx, origin{})
	if err != nil {
		return nil, err
	}
	b, err := all.Find(in.Backup)
	if err != nil {
		return nil, err
	}
	return m.begin(ctx, by, ActionVerify, api.BackupJob{Backup: b.ID})
}

func (m *Manager) begin(
	ctx context.Context, by store.Actor, action string, want api.BackupJob,
) (job *api.BackupJob, err error) {
	_, err = m.config.Store.Update(ctx, func(tx *store.Tx) error {
		_, status, err := m.load(tx)
		if err = cmp.Or(err, m.config.Check(tx)); err != nil {
			return err
		}
		switch other, its := next(tx, status); {
		case its == ActionRun && action == its && m.willSaveAll(other) && !want.ForgetDamaged:
			job = other
			return nil
		case other != nil && its != ActionFrequent && !(action == ActionRun && its == ActionVerify):
			return api.Conflict.Errorf("cannot %s: a job of %s is in progress; roost backup status shows it",
				action, other.By)
		case action == ActionRun && status.ReadOnly:
			return api.Conflict.Errorf("cannot %s: backup.data has the setting readOnly", action)
		case action == ActionRun && store.AwaitsData(tx) && store.AwaitsRebuild(tx):
			return api.Conflict.Errorf("cannot %s: the site was restored to a new machine; run roost ceph rebuild, and "+
				"roost backup restore --all if its disks are lost", action)
		case action == ActionRun && store.AwaitsData(tx):
			return api.Conflict.Errorf("cannot %s: the site has lost its data; run roost backup restore --all", action)
		}
		job = m.addJob(tx, status, by, action, want.Backup)
		if want.ForgetDamaged {
			job.ForgetDamaged = true
			tx.Audit(by, ActionForget, "site", "")
		}
		store.DataBackups().PutAs(tx, kind, status)
		return nil
	})
	return job, err
}

// willSaveAll reports whether a run is of all items, and has not looked at the site yet.
func (m *Manager) willSaveAll(job *api.BackupJob) bool {
	return job.Completes.IsZero() && job.Succeeded+job.Failed == 0 && m.underWay.Load() != job.ID
}

// addJob records a new job, and reloads the status. The result is the job in that status. A run interrupts a
// verification, which continues afterwards.
func (m *Manager) addJob(tx *store.Tx, to *api.DataBackupStatus, by store.Actor, action, backup string) *api.BackupJob {
	if action == ActionRun && to.Verify != nil && to.Verify.State == api.Running {
		to.Verify.Step = "waiting for a backup"
	}
	store.DataBackups().PutAs(tx, kind, to)
	runner := m.runners[action]
	if replaced := *lastJob(to, action); replaced != nil && replaced.CleaningUp {
		runner.End(tx, replaced.ID, operation.ErrCanceled)
	}
	request := operation.Request{Action: action, Subject: "site", Detail: backup, Cancelable: true}
	request.Routine = action == ActionFrequent
	_, _ = runner.Begin(tx, by, request) // only Prepare can refuse
	*to = *storedStatus(tx)
	job := *lastJob(to, action)
	job.Backup = backup
	return job
}

// next returns the job to run now and its action, or nil. Restores precede the others.
func next(tx *store.Tx, status *api.DataBackupStatus) (*api.BackupJob, string) {
	return firstJob(tx, status, func(job *api.BackupJob) bool { return job.State == api.Running })
}

// Cancel ends the job that is in progress. The items that it has completed remain.
func (m *Manager) Cancel(ctx context.Context, by store.Actor) (job *api.BackupJob, err error) {
	var action string
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		job, action = next(tx, storedStatus(tx))
		if job == nil {
			return api.Conflict.Errorf("cannot cancel: no backup, verification or restore of data is in progress")
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if _, err := m.cancel(ctx, by, action, job.ID); err != nil {
		return nil, err
	}
	err = m.config.Store.View(ctx, func(tx *store.Tx) error {
		canceled, _ := firstJob(tx, storedStatus(tx), func(other *api.BackupJob) bool { return other.ID == job.ID })
		job = cmp.Or(canceled, job) // a new one may have replaced it
		return nil
	})
	return job, err
}

// origin selects the backups to read. Its zero value is the present state of the site's own repository.
type origin struct {
	from *api.DataRepository
	asOf time.Time
}

// start starts a reader for a request, which fails at once if the target is unreachable.
func (m *Manager) start(ctx context.Context, o origin, useCeph bool) (Worker, error) {
	config, err := m.workerConfig(ctx, o, false)
	if err != nil {
		return nil, err
	}
	return m.config.Start(ctx, config, useCeph)
}

// workerConfig configures a worker for a repository, by default the site's. One that may write gets the rate limit.
func (m *Manager) workerConfig(ctx context.Context, o origin, write bool) (worker.Config, error) {
	config := worker.Config{ReadOnly: true, AsOf: o.asOf}
	from := o.from
	err := m.config.Store.View(ctx, func(tx *store.Tx) error {
		site, status, err := m.load(tx)
		switch {
		case from != nil && m.config.Site(tx) != nil:
			site = m.config.Site(tx).Config
			config.Target = &from.Target
			config.Password = from.Password
		case err != nil:
			return err
		case write && !status.ReadOnly:
			config = worker.Config{Target: site.DataBackup().Target(), Create: !status.Created}
			config.Lock = site.DataBackup().Lock()
			config.Every = site.DataBackup().Every
			config.Limit, _ = site.DataBackup().Limit.Bytes() // it has been validated
		default:
			config.Target = site.DataBackup().Target()
		}
		if proxy := egress.Environment(site.Host()); proxy.HTTPSProxy != "" {
			config.Env = []string{
				"HTTP_PROXY=" + proxy.HTTPProxy, "HTTPS_PROXY=" + proxy.HTTPSProxy, "NO_PROXY=" + proxy.NoProxy,
			}
		}
		if config.ReadOnly {
			return nil
		}
		return checkBucket(config.Target.S3, append(store.Placement(tx).Managers.Addresses(), site.Addresses...))
	})
	if err == nil && config.Target.Directory != "" && config.Create {
		err = m.checkMounted(config.Target.Directory)
	}
	return config, err
}

// checkBucket refuses an endpoint with one of the site's addresses, which may have a prefix length.
func checkBucket(bucket *spec.S3Bucket, own []string) error {
	if bucket == nil {
		return nil
	}
	endpoint, err := url.Parse(bucket.Endpoint)
	if err == nil && slices.ContainsFunc(own, func(a string) bool {
		return strings.HasPrefix(a+"/", endpoint.Hostname()+"/")
	}) {
		return errors.New("the target is the site's own S3 gateway, and would be lost with the data")
	}
	return nil
}

// checkMounted refuses a directory on the controller's own disk. It need not exist yet.
func (m *Manager) checkMounted(dir string) error {
	var target, local unix.Stat_t
	for unix.Stat(dir, &target) != nil && dir != "/" {
		dir = filepath.Dir(dir)
	}
	if unix.Stat(m.config.Dir, &local) == nil && target.Dev == local.Dev {
		return errors.New("the target is on the controller's own disk; mount another file system there")
	}
	return nil
}
