package control_test

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/control"
	"roost/appliance/control/member"
	"roost/appliance/control/member/membertest"
	"roost/appliance/fleet"
	"roost/appliance/hub"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/linux/linuxtest"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/sleep"
)

// fleetSite is the site lab, of three real controllers, with a real hub. Its verbs run as the fleet's admin ann.
type fleetSite struct {
	*hubtest.Fleet
	t           *testing.T
	dir         string
	root        *trust.Authority
	controllers []*controller
	ahead       atomic.Int64 // nanoseconds by which the controllers' clocks are ahead
	hubAddress  string
	stopHub     func()
}

type controller struct {
	config control.Config
	stop   func()
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (s *fleetSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// newFleetSite returns a running site that is connected to its hub. The test must not be parallel.
func newFleetSite(t *testing.T) *fleetSite {
	s := &fleetSite{t: t, dir: t.TempDir(), hubAddress: linuxtest.Port(t)}
	t.Setenv("XDG_CONFIG_HOME", filepath.Join(s.dir, "config"))
	rootKey := must(certificate.NewKey())
	s.root = must(trust.NewRoot("lab", rootKey, time.Now()))
	s.write(filepath.Join(s.dir, "root.key"), must(trust.EncodeKey(rootKey)))
	s.Fleet = must(hubtest.New(filepath.Join(s.dir, "hub"), "https://"+s.hubAddress))
	s.write(must(client.KeyPath()), must(trust.EncodeKey(s.Admin)))
	s.check(hubclient.LoginOf(s.Charter).Save())
	s.startHub()
	s.found()
	for _, c := range s.controllers {
		s.start(c)
	}
	s.until("site join --group shops --site $/direct.json", "shops")
	s.until("host list --site hub:lab", "controller-c")
	return s
}

func (s *fleetSite) write(path string, text []byte) {
	s.check(os.MkdirAll(filepath.Dir(path), 0o700))
	s.check(os.WriteFile(path, text, 0o600))
}

// background runs a function until the result is called or the test ends.
func (s *fleetSite) background(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			s.t.Error(err)
		}
	})
	s.t.Cleanup(stop)
	return stop
}

func (s *fleetSite) startHub() {
	h := must(hub.Open(s.t.Context(), hub.Config{Dir: filepath.Join(s.dir, "hub"), Interval: 50 * time.Millisecond}))
	listener := must(linuxtest.Listen(s.hubAddress))
	s.stopHub = s.background(func(ctx context.Context) error { return h.Run(ctx, listener) })
}

// found stores a site of three voters. Its own operator has the context direct.json, and a key that ann does not have.
func (s *fleetSite) found() {
	places := membertest.Members(s.t, s.t.TempDir(), s.t.TempDir(), s.t.TempDir())
	own := must(certificate.NewKey())
	site := &api.Site{
		Schema: 1, Name: "lab", ID: images.DigestOf(s.root.Root().Raw).Hex(), Root: s.root.RootPEM(),
		Operators: map[images.Digest]string{trust.Fingerprint(own.Public()): "local admin"},
	}
	for _, place := range places {
		c := s.newController(place)
		s.controllers = append(s.controllers, c)
		site.Controllers = append(site.Controllers, c.config.Registry)
	}
	first := must(store.Open(s.t.Context(), places[0]))
	_, err := first.Update(s.t.Context(), func(tx *store.Tx) error {
		store.Sites().Put(tx, site)
		for i, c := range s.controllers {
			h := c.config.Self
			store.Hosts().Put(tx, h)
			store.Votes().PutAs(tx, h.ID, &api.Member{
				Schema: 1, Host: h.ID, Name: h.Name, URL: c.config.Registry, Peer: places[i].Peer.URL, State: api.Voter,
			})
		}
		return nil
	})
	first.Close()
	s.check(err)
	membertest.FormCluster(s.t, places)
	direct := client.Context{
		Site: "lab", URL: site.Controllers[0], Controllers: site.Controllers, Root: site.Root,
		Certificate: must(s.root.Operator(own.Public(), "local", time.Now())), Key: string(must(trust.EncodeKey(own))),
	}
	s.check(direct.Save(filepath.Join(s.dir, "direct.json")))
}

func (s *fleetSite) newController(place store.Config) *controller {
	key := must(certificate.NewKey())
	chain := must(s.root.Intermediate(key.Public(), place.Host, time.Now())) + s.root.RootPEM()
	log := slog.New(slog.DiscardHandler)
	if os.Getenv("LAB_LOG") != "" {
		log = slog.New(slog.NewTextHandler(s.t.Output(), nil)).With("controller", place.Host)
	}
	return &controller{config: control.Config{
		Dir: place.Dir, Authority: must(trust.OpenAuthority([]byte(chain), key)), Log: log,
		Registry: member.APIURL(place.Peer.URL),
		Self: &api.Host{
			Schema: 1, ID: place.Host, Name: "controller-" + place.Host, Personality: "controller",
			Phase: api.InService,
		},
		Fleet: fleet.Timing{Poll: 100 * time.Millisecond, Redial: 50 * time.Millisecond},
		Now:   func() time.Time { return time.Now().Add(time.Duration(s.ahead.Load())) },
	}}
}

func (c *controller) listen() (net.Listener, error) {
	return linuxtest.Listen(strings.TrimPrefix(c.config.Registry, "https://"))
}

func (s *fleetSite) start(c *controller) {
	c.stop = s.background(func(ctx context.Context) error { return control.ServeMember(ctx, c.config, c.listen) })
}

// try runs a command line, in which $ stands for the test's directory.
func (s *fleetSite) try(line string) (string, error) {
	root := &cobra.Command{Use: "roost", SilenceUsage: true}
	root.AddCommand(command.Fleet(), command.Site(), command.Host(), command.Alarm(), command.Audit())
	root.PersistentFlags().String("site", "", "")
	out := &strings.Builder{}
	root.SetIn(strings.NewReader(""))
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs(strings.Fields(strings.ReplaceAll(line, "$", s.dir)))
	ctx, cancel := context.WithTimeout(s.t.Context(), stepLimit)
	defer cancel()
	err := root.ExecuteContext(ctx)
	return out.String(), err
}

const stepLimit = 3 * time.Minute // only for a test that hangs

// run runs a command line, and checks that it prints all of want. It must fail if and only if it starts with "! ".
func (s *fleetSite) run(line string, want ...string) {
	s.t.Helper()
	line, fails := strings.CutPrefix(line, "! ")
	out, err := s.try(line)
	s.t.Logf("$ roost %s\n%s", line, out)
	for _, text := range append(want, "") {
		if (err != nil) != fails || !strings.Contains(out, text) {
			s.t.Fatalf("roost %s: want failure %v and %q", line, fails, text)
		}
	}
}

// until repeats a command until it succeeds and prints a text. The hub has no events to wait for.
func (s *fleetSite) until(line, want string) {
	s.t.Helper()
	s.await(func() error {
		if out, err := s.try(line); err != nil || !strings.Contains(out, want) {
			return fmt.Errorf("roost %s does not print %q:\n%s", line, want, out)
		}
		return nil
	})
}

func (s *fleetSite) await(check func() error) {
	s.t.Helper()
	deadline := time.Now().Add(stepLimit)
	for err := check(); err != nil; err = check() {
		if time.Now().After(deadline) || !sleep.For(s.t.Context(), 100*time.Millisecond) {
			s.t.Fatal(err)
		}
	}
}
