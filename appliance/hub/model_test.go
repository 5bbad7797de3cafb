package hub_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/client"
	"roost/appliance/command"
	"roost/appliance/hub"
	hubcommand "roost/appliance/hub/command"
	"roost/appliance/hub/hubclient"
	"roost/appliance/hub/hubtest"
	"roost/appliance/trust"
	"roost/test/scenario"
)

// TestModel runs random sequences of ordinary commands, with typos, reverts, restores and outages, and without forcing
// flags. No reverted value may reach a further site. In the end, every site must respond through the hub and take an
// order, without direct access.
//
// The commands, the hub and each site's package fleet are real, with the shipped deadlines in virtual time. The network
// and the sites' stores and APIs are simulated. The seed fixes the sequence, but not the jitter of the sites.
func TestModel(t *testing.T) {
	seed := scenario.Seed(t)
	sequences := 8
	if scenario.Is("hub-server/fleet") {
		sequences = 100
	}
	for n := range sequences {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			runModel(t, rand.New(rand.NewPCG(seed, uint64(n))), func(m *model) {
				steps := m.chooseSteps()
				for range 40 {
					pick(m, steps...)()
					m.wait(pick(m, 0, 0, time.Second, 10*time.Second, time.Minute, 3*time.Minute, 12*time.Minute))
				}
			})
		})
	}
}

// runModel runs a sequence on a new fleet, and checks how it ends.
func runModel(t *testing.T, random *rand.Rand, sequence func(*model)) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	t.Chdir(t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		m := newModel(t, random)
		defer m.close()
		sequence(m)
		m.checkEnd()
	})
}

// model is a fleet with its operator, who works in the current directory.
type model struct {
	t       *testing.T
	random  *rand.Rand
	began   time.Time
	history []string

	network *network
	shops   []*shop
	stopHub func()

	keys     []string // files of all fleet keys, the present one last
	spare    string   // file of the spare key; empty if there is none
	backups  []string // files of the hub's backups
	restored bool     // the hub was restored, so a paused campaign may have been aborted before
	commits  []commit // the present one last
	applied  []string // time servers of all commits that were applied
	packages []string // references of the packages at the hub; the last is broken
	files    int      // number of names that newName has returned
	// reverted has the time servers that the directory no longer has, each with the sites that had it by then.
	reverted map[string][]string
}

// commit is a state of the fleet's directory. Its time server is unique.
type commit struct{ ntp, more string }

func pick[T any](m *model, choices ...T) T { return choices[m.random.IntN(len(choices))] }

func newModel(t *testing.T, random *rand.Rand) *model {
	m := &model{
		t: t, random: random, began: time.Now(), keys: []string{"fleet.key"}, reverted: map[string][]string{},
		network: &network{up: map[string]bool{"ann": true, "a.example": true}, conns: map[net.Conn][2]string{}},
		commits: []commit{{ntp: "first.example"}}, stopHub: func() {},
	}
	f := must(hubtest.New("hub", "https://a.example"))
	f.Timing.Poll = 30 * time.Second // saves CPU time
	write(t, "fleet.key", string(must(trust.EncodeKey(f.Key))))
	write(t, must(client.KeyPath()), string(must(trust.EncodeKey(f.Admin))))
	write(t, rightPassword, rightPassword)
	write(t, "wrong", "wrong")
	check(t, hubclient.LoginOf(f.Charter).Save())
	m.startHub()
	m.pushPackages(f)
	for i := range 3 {
		s := &shop{root: must(f.NewSite(t.Context(), fmt.Sprint("shop-", i), "shops", api.ReleaseRef{}))}
		s.Site = s.root.Copy(controller(s.root, "first").Authority)
		s.Route = m.network.route(s.Name, func(name string) bool { return resolves(present(s.Site), name) })
		s.With(func(state *hubtest.State) { state.ChartFaults = map[string]hubtest.Fault{brokenChart: "probe"} })
		server := s.serveAPI()
		t.Cleanup(func() { server.Close() })
		m.network.set(s.Name, true)
		s.power(true)
		m.shops = append(m.shops, s)
	}
	m.wait(time.Minute)
	m.backUpHub()
	return m
}

func (m *model) close() {
	if m.t.Failed() {
		m.t.Logf("the sequence:\n%s", strings.Join(m.history, "\n"))
	}
	for _, s := range m.shops {
		s.power(false)
		m.network.set(s.Name, false)
	}
	m.stopHub()
	m.network.set("ann", false)
	time.Sleep(time.Hour) // until all timeouts have passed
}

func (m *model) note(format string, args ...any) {
	m.history = append(m.history, fmt.Sprintf("%9s  ", time.Since(m.began).Round(time.Second))+
		fmt.Sprintf(format, args...))
}

func (m *model) newName(prefix string) string {
	m.files++
	return fmt.Sprint(prefix, m.files)
}

// runRoost runs the roost command in this process, and returns its output.
func runRoost(ctx context.Context, args ...string) (string, error) {
	root := &cobra.Command{Use: "roost", SilenceUsage: true, SilenceErrors: true}
	out := &strings.Builder{}
	root.AddCommand(command.Hub(hubcommand.Verbs()...), command.Fleet(), command.Campaign(), command.Site())
	root.PersistentFlags().String("site", "", "")
	root.SetOut(out)
	root.SetErr(out)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	return out.String(), err
}

// roost runs a command line with further arguments, and returns its output and whether it has succeeded.
func (m *model) roost(line string, more ...string) (string, bool) {
	args := append(strings.Fields(line), more...)
	ctx, cancel := context.WithTimeout(m.t.Context(), 10*time.Minute)
	defer cancel()
	m.note("roost %s", strings.Join(args, " "))
	out, err := runRoost(hubclient.WithRoute(ctx, m.network.route("ann", func(string) bool { return true })), args...)
	if err != nil {
		m.note("    fails: %.200s", strings.ReplaceAll(err.Error(), "\n", "; "))
	}
	synctest.Wait()
	return out, err == nil
}

// must runs a command line that has to succeed.
func (m *model) must(line string, more ...string) {
	m.t.Helper()
	if _, ok := m.roost(line, more...); !ok {
		m.t.Fatalf("roost %s fails", line)
	}
}

// startHub starts or restarts the hub.
func (m *model) startHub() {
	m.stopHub()
	m.note("the hub starts")
	h, err := hub.Open(m.t.Context(), hub.Config{Dir: "hub", Interval: 20 * time.Second, Reserve: 1})
	check(m.t, err)
	ctx, cancel := context.WithCancel(context.Background())
	listener := m.network.listen()
	ended := make(chan error, 1)
	go func() { ended <- h.Run(ctx, listener) }()
	m.stopHub = sync.OnceFunc(func() {
		m.note("the hub stops")
		cancel()
		check(m.t, <-ended)
	})
}

// interruptHub stops the hub for a time.
func (m *model) interruptHub(d time.Duration) {
	m.stopHub()
	m.wait(d)
	m.startHub()
}

// wait lets time pass, and checks that no reverted value has spread, and that no broken chart has passed.
func (m *model) wait(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
	for ntp, had := range m.reverted {
		for _, s := range m.shops {
			if s.hasHad(ntp) && !slices.Contains(had, s.Name) {
				m.t.Fatalf("the reverted value %s has reached %s", ntp, s.Name)
			}
		}
	}
	for _, s := range m.shops {
		applied := s.Record().Documents.Order
		if applied != nil && bytes.Contains(applied.Document, []byte(m.broken())) {
			m.t.Fatalf("%s has completed an order with the broken chart", s.Name)
		}
	}
}

// checkEnd ends all outages, and then uses only the remedies that the manual has for the hub.
func (m *model) checkEnd() {
	m.endOutages()
	m.wait(6 * time.Minute)
	for _, s := range slices.Concat(m.shops, m.shops) { // a site may be both removed and locked out
		m.must("fleet readmit --yes " + s.Name)
	}
	m.wait(20 * time.Minute)
	for _, s := range m.shops {
		if _, ok := m.roost("site join --site hub:"+s.Name, "--allow", strings.Join(api.HubPermissions(), ",")); !ok {
			own := must(s.Manager.Membership(m.t.Context()))
			c := present(s.Site)
			m.t.Fatalf("%s needs a visit: %s\nIt has the proxy %+v, the name servers %v and the hosts %v.", s.Name,
				own.Problem, c.Proxy, c.DNS, c.Hosts)
		}
	}
	m.wait(time.Minute)
	m.commits = append(m.commits, commit{ntp: "last.example"})
	if !m.apply("--overwrite --soak 1s --waves 100") {
		m.t.Fatal("the fleet takes no order")
	}
	behind := func(s *shop) bool { return !slices.Contains(present(s.Site).NTP, "last.example") }
	for end := time.Now().Add(time.Hour); slices.ContainsFunc(m.shops, behind); m.wait(time.Minute) {
		if time.Now().After(end) {
			status, _ := m.roost("campaign status --sites")
			m.t.Fatalf("not all sites get the last order:\n%s", status)
		}
	}
}
