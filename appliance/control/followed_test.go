package control

import (
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/manager/host"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

// controllerVariable names the directory of a controller that is a process of its own.
const testBeat = 3 * time.Second // of hosts in tests that take a controller away

const (
	controllerVariable = "ROOST_CONTROLLER"
	controllerKey      = "controller.key"
	controllerChain    = "controller.crt"
)

func beController(dir string) error {
	text, err := os.ReadFile(filepath.Join(dir, controllerKey))
	if err != nil {
		return err
	}
	chain, err := os.ReadFile(filepath.Join(dir, controllerChain))
	if err != nil {
		return err
	}
	key, err := trust.ParseKey(text)
	if err != nil {
		return err
	}
	authority, err := trust.OpenAuthority(chain, key)
	if err != nil {
		return err
	}
	place, err := member.Load(dir)
	if err != nil {
		return err
	}
	url := member.APIURL(place.URL)
	c, err := Open(context.Background(), Config{
		Dir: dir, Authority: authority, Registry: url, Site: api.Site{Name: "lab"}, existing: true, Heartbeat: testBeat,
		Self:    &api.Host{Schema: 1, ID: place.Member, Name: place.Member, Personality: "controller"},
		hostKey: key, membership: place, Log: slog.New(slog.NewTextHandler(os.Stderr, nil)),
	})
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", strings.TrimPrefix(url, "https://"))
	if err != nil {
		return err
	}
	return c.Run(context.Background(), listener)
}

// TestHostsFollowTheActiveController kills the active controller of a site of many hosts. All report to the next one,
// and none is taken for offline.
func TestHostsFollowTheActiveController(t *testing.T) {
	const hosts = 60
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	places := membertest.Members(t, t.TempDir(), t.TempDir(), t.TempDir())
	urls := foundSite(t, places, trust.Fingerprint(key.Public()), hosts)
	processes := map[string]*exec.Cmd{} // by URL
	for i, place := range places {
		processes[urls[i]] = startController(t, place, root)
	}

	var epochs [hosts]atomic.Int64 // that each host has accepted last
	ctx, end := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer end()
	for i := range hosts {
		running.Go(func() { report(ctx, t, root, key, urls, i, &epochs[i]) })
	}
	followed := func(since int64) error {
		for i := range epochs {
			if epochs[i].Load() <= since {
				return fmt.Errorf("host %s follows epoch %d", hostID(i), epochs[i].Load())
			}
		}
		return nil
	}
	until(t, func() error { return followed(0) })
	site := clientOf(t, root, key, urls[0])
	defer site.Close()
	until(t, func() error { _, err := site.Status(ctx); return err }) // two controllers are enough for the hosts
	active, err := site.Active(ctx)
	if err != nil || processes[active] == nil {
		t.Fatalf("active is %s, %v", active, err)
	}
	before := int64(0)
	for i := range epochs {
		before = max(before, epochs[i].Load())
	}

	killed := time.Now()
	if err := processes[active].Process.Kill(); err != nil {
		t.Fatal(err)
	}
	until(t, func() error { return followed(before) })
	t.Logf("%d hosts report to the next controller after %v", hosts, time.Since(killed))
	list, _, err := site.Hosts(ctx)
	if err != nil || len(list) != hosts+len(places) {
		t.Fatalf("%d hosts, %v", len(list), err)
	}
	for _, h := range list {
		if strings.HasPrefix(h.ID, "h") && h.Availability != api.Available {
			t.Errorf("host %s is %s: %s", h.Name, h.Availability, h.Reason)
		}
	}
	alarms, _, err := site.Alarms(ctx, true)
	if err != nil {
		t.Error(err)
	}
	for _, a := range alarms { // those that are over, too
		if a.Kind == "host-offline" && strings.HasPrefix(a.Entity, "host/h") {
			t.Errorf("there was the alarm %s about %s", a.Kind, a.Entity)
		}
	}
}

func hostID(i int) string { return fmt.Sprintf("h%03d", i) }

// foundSite makes the store of a site whose hosts are in service, and returns the URLs of its controllers.
func foundSite(t *testing.T, places []store.Config, key images.Digest, hosts int) (urls []string) {
	t.Helper()
	for _, place := range places {
		urls = append(urls, member.APIURL(place.Peer.URL))
	}
	stores := voters(t, places)
	if _, err := stores[0].Update(t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, &api.Site{
			Schema: 1, Name: "lab", Controllers: urls, Operators: map[images.Digest]string{key: "ann admin"},
		})
		for i, place := range places {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: place.Name, Name: place.Name, Phase: api.InService, Personality: "controller",
				HostStatus: api.HostStatus{Availability: api.Available},
			})
			store.Votes().PutAs(tx, place.Name, &api.Member{Schema: 1, Host: place.Name, Name: place.Name, URL: urls[i],
				Peer: place.Peer.URL})
		}
		for i := range hosts {
			store.Hosts().Put(tx, &api.Host{
				Schema: 1, ID: hostID(i), Name: hostID(i), Phase: api.InService, Personality: "worker",
				HostAdmission: api.HostAdmission{Fingerprint: key},
				HostStatus: api.HostStatus{
					Administrative: api.Unlocked, Operational: api.Enabled, Availability: api.Available,
				},
			})
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
	for _, s := range stores {
		s.Close()
	}
	return urls
}

func startController(t *testing.T, place store.Config, root *trust.Authority) *exec.Cmd {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := trust.EncodeKey(key)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := root.Intermediate(key.Public(), place.Name, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(
		os.WriteFile(filepath.Join(place.Dir, controllerKey), text, 0o600),
		os.WriteFile(filepath.Join(place.Dir, controllerChain), []byte(chain+root.RootPEM()), 0o600),
	); err != nil {
		t.Fatal(err)
	}
	log, err := os.Create(filepath.Join(t.ArtifactDir(), place.Name+".log"))
	if err != nil {
		t.Fatal(err)
	}
	c := exec.CommandContext(t.Context(), os.Args[0])
	c.Env = append(os.Environ(), controllerVariable+"="+place.Dir)
	c.Stdout = log
	c.Stderr = log
	c.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Wait(); log.Close() })
	return c
}

// report has a host send its heartbeats, and notes the epoch of the controller that answers.
func report(
	ctx context.Context, t *testing.T, root *trust.Authority, key *ecdsa.PrivateKey, urls []string, i int,
	epoch *atomic.Int64,
) {
	chain, err := root.Node(key.Public(), hostID(i), "worker", time.Now())
	if err != nil {
		t.Error(err)
		return
	}
	site, err := host.Connect(&trust.Identity{
		Assignment: &api.Assignment{Site: "lab", Host: hostID(i), Root: root.RootPEM(), Controllers: urls}, Node: key,
		Chain: chain,
	}, nil)
	if err != nil {
		t.Error(err)
		return
	}
	defer site.Close()
	a := &host.Agent{
		Site: site, Interval: testBeat, Parts: []host.Part{listener{epoch}}, Log: slog.New(slog.DiscardHandler),
		Hardware: func() (*api.Inventory, error) { return &api.Inventory{}, nil },
	}
	if err := a.Run(ctx); err != nil {
		t.Error(err)
	}
}

// listener is the part of a host that is well and does nothing.
type listener struct{ epoch *atomic.Int64 }

func (l listener) Report(_ context.Context, r *api.Report) error {
	r.Healthy = true
	r.BootID = "b1"
	r.Origin = "disk"
	return nil
}

func (l listener) Apply(_ context.Context, o *api.Orders) error {
	l.epoch.Store(o.Epoch)
	return nil
}
