package site

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"google.golang.org/protobuf/proto"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/manager/host/enroll"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/durable"
)

const (
	months = 36
	year   = 365 * 24 * time.Hour
	month  = year / 12
)

// TestThreeYears takes a site through 36 releases in three years of its clock, some of which fail at first. Nobody is
// locked out, nothing that the site holds is out of date, and what it keeps on its disks is as much in the last year as
// in the one before.
func TestThreeYears(t *testing.T) {
	t.Parallel()
	memory, err := os.MkdirTemp("/dev/shm", "roost") // it writes as much as in three years
	if err == nil {
		t.Cleanup(func() { os.RemoveAll(memory) })
	}
	l := newLab(t)
	l.dir = cmp.Or(memory, l.dir)
	l.beat = 50 * time.Millisecond // each step of each update waits for one
	l.limits = enroll.Limits{Records: 100, Others: 20}
	controller := l.machine(0)
	workers := []*machine{l.machine(1), l.machine(2)}
	ctx, off := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer off()
	run := func(m *machine) {
		running.Go(func() {
			if err := m.run(ctx); err != nil && !errors.Is(err, context.Canceled) {
				t.Error(err)
			}
		})
	}
	one := l.found(ctx, controller)
	l.startController(controller)
	run(controller)
	l.await("controller-0", serving)
	l.push(filepath.Join(l.dir, "depot"), one)
	for _, worker := range workers {
		l.admit(ctx, worker)
		run(worker)
	}

	var before usage
	for n := 1; n <= months; n++ {
		l.advance(month)
		l.age(controller.dir, month)
		l.renewOperator()
		version := images.Version(fmt.Sprintf("2.%d", n))
		if n%6 == 0 {
			l.fail(workers[0], version+"-rc")
		}
		release := l.publishSite(filepath.Join(l.dir, "depot"), version)
		l.update(release, api.Done)
		for _, m := range append(workers, controller) {
			l.await(m.name(), func(h *api.Host) bool {
				return serving(h) && h.Software.Running.Digest == release.Manifest.Digest
			})
			l.valid(m)
		}
		l.tidy()
		if n != months && n != 2*months/3 {
			continue
		}
		l.stop()
		l.stop = nil
		now := l.usage(controller, workers)
		t.Logf("after %d releases: %+v", n, now)
		if n == months {
			now.grown(t, before)
		}
		before = now
		l.startController(controller)
		l.await("controller-0", serving)
	}
}

func (m *machine) name() string {
	if m.n == 0 {
		return "controller-0"
	}
	return fmt.Sprintf("worker-%d", m.n-1)
}

// admit has the site install a machine.
func (l *lab) admit(ctx context.Context, m *machine) {
	l.t.Helper()
	installed := make(chan error, 1)
	go func() { installed <- m.discover(ctx, l.address) }()
	h := l.await(mac(m.n), func(h *api.Host) bool { return h.Phase == api.Discovered && h.Availability == api.Online })
	if _, err := l.admin.Approve(ctx, h.ID, api.Approval{Personality: "worker", Name: m.name()}); err != nil {
		l.t.Fatal(err)
	}
	if err := <-installed; err != nil {
		l.t.Fatal(err)
	}
	if err := m.load(); err != nil {
		l.t.Fatal(err)
	}
}

// age makes the files of the site's depot older.
func (l *lab) age(dir string, by time.Duration) {
	l.t.Helper()
	err := filepath.WalkDir(filepath.Join(dir, "control", "depot"), func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		return os.Chtimes(path, time.Time{}, info.ModTime().Add(-by))
	})
	if err != nil {
		l.t.Fatal(err)
	}
}

// renewOperator does as an operator whom the command warns of the end of their certificate.
func (l *lab) renewOperator() {
	l.t.Helper()
	if endOf(l.t, l.secrets.OperatorCertificate).After(l.now().Add(60 * 24 * time.Hour)) {
		return
	}
	chain, err := l.admin.RenewOperator(l.t.Context())
	if err != nil {
		l.t.Fatal(err)
	}
	l.secrets.OperatorCertificate = chain
	context := client.Context{
		Site: "lab", URL: l.file.Controller, Root: l.file.Root, Certificate: chain, Key: string(l.secrets.OperatorKey),
	}
	l.admin, err = context.Client()
	if err != nil {
		l.t.Fatal(err)
	}
}

// fail rolls out a release that does not hold on a machine, and gives it up.
func (l *lab) fail(m *machine, version images.Version) {
	l.t.Helper()
	m.engine.fails(version)
	l.publishSite(filepath.Join(l.dir, "depot"), version)
	if _, err := l.admin.StartUpdate(
		l.t.Context(), api.Update{Release: api.Release{Version: version}, Only: []string{m.name()}},
	); err != nil {
		l.t.Fatal(err)
	}
	if _, err := l.admin.AbortUpdate(l.t.Context(), l.settled(api.Paused).ID); err != nil {
		l.t.Fatal(err)
	}
}

// valid holds that a host and its controller show each other certificates that have not ended.
func (l *lab) valid(m *machine) {
	l.t.Helper()
	dir, err := durable.Open(filepath.Join(m.dir, "identity"), 0o600)
	if err != nil {
		l.t.Fatal(err)
	}
	identity, err := trust.LoadIdentity(dir)
	if err != nil {
		l.t.Fatal(err)
	}
	own, err := identity.Certificate()
	if err != nil {
		l.t.Fatal(err)
	}
	connection, err := tls.Dial("tcp", l.address,
		&tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*own}})
	if err != nil {
		l.t.Fatal(err)
	}
	defer connection.Close()
	for _, cert := range []*x509.Certificate{own.Leaf, connection.ConnectionState().PeerCertificates[0]} {
		if cert.NotAfter.Before(l.now()) {
			l.t.Errorf("%s: the certificate of %s ended on %s, and it is %s",
				m.name(), cert.Subject, cert.NotAfter, l.now())
		}
	}
}

// tidy does what the managers do by themselves every minute and every day.
func (l *lab) tidy() {
	l.t.Helper()
	_, err := l.admin.PruneReleases(l.t.Context(), api.Prune{})
	if err != nil {
		l.t.Fatal(err)
	}
	if err := l.control.Ensure(l.t.Context()); err != nil {
		l.t.Fatal(err)
	}
}

// grown tells of what a site keeps more of than in the year before.
func (u usage) grown(t *testing.T, before usage) {
	t.Helper()
	for name, sizes := range map[string][2]int64{
		"depot": {before.Depot, u.Depot}, "hosts": {before.Hosts, u.Hosts}, "store": {before.Store, u.Store},
	} {
		if sizes[1] > sizes[0]*5/4 {
			t.Errorf("%s: %d bytes, a year before %d", name, sizes[1], sizes[0])
		}
	}
	// So many are kept however old they are. Alarms of earlier releases end later than the next one comes here.
	bounds := map[string]int{"update": 50, "event": 20_000, "alarm": 30}
	for kind, records := range u.Records {
		if most := max(before.Records[kind], bounds[kind]); records > most {
			t.Errorf("the store has %d records of kind %q, at most %d are right", records, kind, most)
		}
	}
}

// usage is what a site keeps.
type usage struct {
	Depot, Hosts, Store int64          // bytes, the store's without its history
	Records             map[string]int // in the store, by kind
}

func (l *lab) usage(controller *machine, workers []*machine) usage {
	l.t.Helper()
	u := usage{Records: map[string]int{}}
	u.Depot = l.size(filepath.Join(controller.dir, "control", "depot"))
	for _, m := range append(workers, controller) {
		u.Hosts += l.size(filepath.Join(m.dir, "state")) + l.size(filepath.Join(m.dir, "identity"))
	}
	db, err := bbolt.Open(filepath.Join(controller.dir, "control", "etcd", "member", "snap", "db"), 0o600,
		&bbolt.Options{ReadOnly: true})
	if err != nil {
		l.t.Fatal(err)
	}
	defer db.Close()
	live := map[string]int{}
	err = db.View(func(tx *bbolt.Tx) error {
		return tx.Bucket([]byte("key")).ForEach(func(revision, value []byte) error { // in order; a later one counts
			var entry mvccpb.KeyValue
			if err := proto.Unmarshal(value, &entry); err != nil {
				return err
			}
			live[string(entry.Key)] = len(value)
			if len(revision) > 17 { // followed by a mark: deleted
				delete(live, string(entry.Key))
			}
			return nil
		})
	})
	if err != nil {
		l.t.Fatal(err)
	}
	for key, size := range live {
		kind, _, _ := strings.Cut(strings.TrimPrefix(key, "/roost/v1/"), "/")
		u.Records[kind]++
		if kind != "alarm" && kind != "event" { // their number depends on timing, and has a bound of its own
			u.Store += int64(size)
		}
	}
	return u
}

func (l *lab) size(dir string) (bytes int64) {
	l.t.Helper()
	err := filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		info, err := d.Info()
		bytes += info.Size()
		return err
	})
	if err != nil {
		l.t.Fatal(err)
	}
	return bytes
}
