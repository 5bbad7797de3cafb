package recovery

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
	"roost/appliance/trust"
)

// survivor is controller a of a site whose controller b and witness w are unreachable.
type survivor struct {
	*Manager
	t    *testing.T
	root *trust.Authority
	now  time.Time

	precheck error
	power    api.Power // of b
	link     *api.LinkState
	askErr   error    // of the BMCs and the hub
	begun    []string // details of the recoveries
}

func newRoot(t *testing.T) *trust.Authority {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	root, err := trust.NewRoot("lab", key, time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return root
}

// newSurvivor returns a controller whose hosts have had the time to report. Its clock is decades behind.
func newSurvivor(t *testing.T, root *trust.Authority) *survivor {
	s := &survivor{t: t, root: root, now: time.Unix(1, 0)}
	s.restart()
	return s
}

func (s *survivor) restart() {
	s.Manager = New(Config{
		Host: "a", Name: "controller-a", Root: s.root.Root(), Now: func() time.Time { return s.now },
		Others: func(context.Context) ([]api.OtherMember, error) {
			return []api.OtherMember{
				{Host: "b", Name: "controller-b", URL: "https://b"}, {Host: "w", Name: "witness"},
			}, nil
		},
		Precheck: func(context.Context) error { return s.precheck },
		Power: func(_ context.Context, host string) (api.Power, error) {
			return map[string]api.Power{"b": s.power}[host], s.askErr
		},
		Link: func(context.Context) (*api.LinkState, error) { return s.link, s.askErr },
		Begin: func(_ store.Actor, detail string) error {
			s.begun = append(s.begun, detail)
			return nil
		},
	})
	s.loseQuorum()
}

func (s *survivor) loseQuorum() {
	s.Observe(false)
	s.now = s.now.Add(reportTime)
}

// sign returns a valid request with a change that is made before the signature.
func (s *survivor) sign(change func(*api.QuorumRecovery)) *api.QuorumRecovery {
	state, err := s.State(s.t.Context())
	if err != nil {
		s.t.Fatal(err)
	}
	r := &api.QuorumRecovery{Host: "a", Challenge: state.Challenge, PoweredOff: []string{"witness", "controller-b"}}
	if change != nil {
		change(r)
	}
	if err := s.root.SignQuorumRecovery(r); err != nil {
		s.t.Fatal(err)
	}
	return r
}

// send expects an error with a text, or success if that is empty. Only an accepted request may begin a recovery.
func (s *survivor) send(r *api.QuorumRecovery, want string) {
	s.t.Helper()
	before := len(s.begun)
	_, err := s.Recover(s.t.Context(), store.Actor{Name: "root"}, r)
	if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
		s.t.Errorf("got %v, want %q", err, want)
	}
	if begun := len(s.begun) > before; begun != (want == "" && !r.DryRun) {
		s.t.Errorf("begun: %t, after %v", begun, err)
	}
}

func (s *survivor) report(host string, responding map[string]bool) {
	from := &api.Host{ID: host, Name: host}
	if _, err := s.Report(s.t.Context(), from, &api.Sightings{Responding: responding}); err != nil {
		s.t.Fatal(err)
	}
}

func TestRequestWorksOnce(t *testing.T) {
	const spent = "was used before"
	s := newSurvivor(t, newRoot(t))
	r := s.sign(nil)
	s.send(&api.QuorumRecovery{Host: "a", DryRun: true}, "")
	s.send(r, "")
	s.send(r, spent)
	state, _ := s.State(t.Context())
	if !state.Restarting || !strings.Contains(s.begun[0], "off: witness, controller-b") {
		t.Errorf("the state is %+v, and the audit record %q", state, s.begun[0])
	}

	r = s.sign(nil)
	s.now = time.Unix(1, 0)
	s.restart()
	s.send(r, spent)

	r = s.sign(nil)
	s.Observe(true)
	s.send(r, spent)
	s.send(s.sign(nil), spent) // with the empty challenge
	s.loseQuorum()
	s.send(r, spent)

	r = s.sign(nil)
	s.power = api.PowerOn
	s.send(r, "has power")
	s.power = api.PowerOff
	s.send(r, spent)
}

func TestRequestIsBound(t *testing.T) {
	root := newRoot(t)
	s := newSurvivor(t, root)
	s.send(newSurvivor(t, root).sign(nil), "was used before")
	s.send(s.sign(func(r *api.QuorumRecovery) { r.Host = "b" }), "not for controller-a")
	for _, names := range [][]string{
		nil, {"witness"}, {"witness", "witness"}, {"witness\ncontroller-b"},
		{"witness", "controller-b", "controller-a"},
	} {
		s.send(s.sign(func(r *api.QuorumRecovery) { r.PoweredOff = names }), "must name each other member")
	}

	valid := s.sign(nil)
	extended := s.sign(func(r *api.QuorumRecovery) { r.PoweredOff = r.PoweredOff[:1] })
	extended.PoweredOff = valid.PoweredOff
	s.send(extended, "has not signed")
	foreign := *valid
	if err := newRoot(t).SignQuorumRecovery(&foreign); err != nil {
		t.Fatal(err)
	}
	s.send(&foreign, "has not signed")
	s.send(valid, "") // the forgeries have not spent it
}

func TestWaitsForHosts(t *testing.T) {
	s := newSurvivor(t, newRoot(t))
	dryRun := &api.QuorumRecovery{Host: "a", DryRun: true}
	s.Observe(true)
	s.send(dryRun, "has quorum")
	s.Observe(false)
	s.send(s.sign(nil), "hosts have another 30s")
	s.now = s.now.Add(reportTime)
	s.report("worker", map[string]bool{"b": true})
	s.report("other", map[string]bool{"b": false})
	s.send(dryRun, "Host worker reports that controller-b is running")
	s.now = s.now.Add(reportTime + time.Second)
	s.send(dryRun, "")
}

// TestAnySignOfLifeRefuses combines the sources at random.
func TestAnySignOfLifeRefuses(t *testing.T) {
	root := newRoot(t)
	random := rand.New(rand.NewPCG(1, 2))
	rarely := func() bool { return random.IntN(5) == 0 }
	for range 200 {
		s := newSurvivor(t, root)
		s.power = []api.Power{"", api.PowerOff, api.PowerOn}[random.IntN(3)]
		s.link = []*api.LinkState{nil, {}, {Connected: true}}[random.IntN(3)]
		if rarely() {
			s.askErr = errors.New("no route")
		}
		seen := rarely()
		witnessCalls := rarely()
		s.report("worker", map[string]bool{"b": seen, "unknown": true})
		if witnessCalls {
			s.report("w", nil)
		}
		want := ""
		if seen || witnessCalls || s.askErr == nil && (s.power == api.PowerOn || s.link != nil && s.link.Connected) {
			want = "another controller is alive"
		}
		if rarely() {
			want = "its data are newer"
			s.precheck = errors.New(want)
		}
		s.send(s.sign(nil), want)
	}
}

// servedHost is a host that the controller at a URL serves.
type servedHost struct{ active string }

func (h servedHost) URL() string                                 { return h.active }
func (h servedHost) Reported(time.Duration) bool                 { return true }
func (h servedHost) Responds(_ context.Context, url string) bool { return url == h.active }

func TestServedHostReportsToIsolatedController(t *testing.T) {
	s := newSurvivor(t, newRoot(t))
	isolated := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var in api.Sightings
		decodeErr := json.NewDecoder(r.Body).Decode(&in)
		wanted, err := s.Report(r.Context(), &api.Host{ID: "worker", Name: "worker"}, &in)
		if err := errors.Join(decodeErr, err, json.NewEncoder(w).Encode(wanted)); err != nil {
			t.Error(err)
		}
	}))
	defer isolated.Close()
	agent := &Agent{
		Site: servedHost{"https://b"}, Transport: isolated.Client().Transport,
		Controllers: func() []string { return []string{"https://b", isolated.URL} },
	}
	agent.Round(t.Context())
	s.send(s.sign(nil), "Host worker reports that controller-b is running")
}
