package hubtest

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry/pack"
	"roost/appliance/fleet"
	"roost/appliance/fleet/link"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
	"roost/images/depot"
)

// Fault is the way in which a release fails at a simulated site.
type Fault string

// The faults.
const (
	FailsGate  Fault = "gate"   // the host rolls back
	Hangs      Fault = "hang"   // the update never ends; stop the site to make it silent
	CutsUplink Fault = "uplink" // the host rolls back because it cannot reach the hub
)

// State is the simulated part of a site.
type State struct {
	Running  api.ReleaseRef
	Fallback *api.ReleaseRef
	Alarms   []api.FleetAlarm
	Faults   map[images.Version]Fault
	Closed   bool // its update window is closed
	Holding  bool // its controller holds back a network
	// Blocked reports whether a new connection to the hub fails with a configuration; nil: never.
	Blocked func(*spec.SiteConfig) bool

	// ChartFaults has the faults of applications, by the version of their chart. With any but Hangs, they fail.
	ChartFaults  map[string]Fault
	RegistryFull bool
	Packages     map[images.Digest]*pack.Package // content of its registry; replaced, never changed

	Configs  []spec.SiteConfig // all revisions; the last is the present one
	Updates  []api.Update      // all that were started
	Problems map[string]string // problems by kind of alarm
	Depot    []api.Release
	Retired  []images.Digest // controller CAs
	// Backup opens the newest backup; nil: there is none.
	Backup func() (*os.File, error)
}

// Site is a simulated site.
type Site struct {
	ID, Name  string
	Authority *trust.Authority
	Admission *api.SignedDocument
	Manager   *fleet.Manager
	Route     link.Route     // set it before Start
	Calls     *link.Listener // receives the calls; nil: each target echoes; set it before Start
	timing    fleet.Timing
	stop      func()

	mu     sync.Mutex // guards the fields below
	state  State
	record []byte
	loaded *fleet.Record // record, decoded; thousands of sites load it every few seconds

	installed map[string]installation // applications by name; replaced, never changed
}

func (s *Site) init(timing fleet.Timing) {
	s.timing = timing
	s.Manager = fleet.New(fleet.Config{
		Site: s.ID, Records: records{s}, Updates: updates{s}, Releases: updates{s}, Configs: configs{s},
		Certificate: func() (*tls.Certificate, error) { return s.Authority.Link(time.Now()) },
		Observe:     s.observe, Route: s.route, Timing: timing, Paths: paths{s},
		Packages: applications{s}, Applications: s.Applications,
		Raise: func(_ context.Context, problems map[string]string) error {
			s.With(func(state *State) { state.Problems = problems })
			return nil
		},
		Connect: func(ctx context.Context, _ string) (net.Conn, error) {
			if s.Calls != nil {
				return s.Calls.Dial(ctx, "", "")
			}
			near, far := net.Pipe()
			go io.Copy(far, far)
			return near, nil
		},
		Backup: s.backup, Sign: s.Authority.Sign,
	})
}

// Copy returns the site as it is restored on a controller with another CA. The copy is not running.
func (s *Site) Copy(ca *trust.Authority) *Site {
	out := &Site{ID: s.ID, Name: s.Name, Authority: ca, Admission: s.Admission, Route: s.Route}
	s.With(func(state *State) {
		out.state = *state
		out.record = s.record
		out.loaded = s.loaded
		out.installed = s.installed
	})
	out.state.Configs = slices.Clone(out.state.Configs)
	out.state.Updates = slices.Clone(out.state.Updates)
	out.init(s.timing)
	return out
}

func (s *Site) backup(context.Context) (file *os.File, uploaded func(context.Context) error, err error) {
	if open := s.State().Backup; open != nil {
		file, err = open()
	}
	return file, func(context.Context) error { return nil }, err
}

// With calls f with the site's state, which it may change.
func (s *Site) With(f func(*State)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.state)
}

// State returns a copy of the site's state.
func (s *Site) State() (out State) {
	s.With(func(state *State) {
		out = *state
		out.Updates = slices.Clone(state.Updates)
	})
	return out
}

// Record returns the site's stored membership.
func (s *Site) Record() *fleet.Record {
	r, _ := records{s}.Load(context.Background())
	return r
}

// Start powers the site on.
func (s *Site) Start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.Manager.Run(ctx) })
	s.stop = func() { cancel(); running.Wait() }
}

// Stop powers the site off, if it is on.
func (s *Site) Stop() {
	if s.stop != nil {
		s.stop()
	}
}

func (s *Site) route() link.Route {
	if state := s.State(); state.Blocked != nil && state.Blocked(&state.Configs[len(state.Configs)-1]) {
		return link.Route{Dial: func(context.Context, string, string) (net.Conn, error) {
			return nil, errors.New("no route to host")
		}}
	}
	return s.Route
}

func (s *Site) observe(context.Context) (*api.FleetReport, error) {
	state := s.State()
	host := api.FleetHost{
		Name: "controller-0", Controller: true, State: "available", Running: &state.Running, Fallback: state.Fallback,
	}
	return &api.FleetReport{Hosts: []api.FleetHost{host}, Alarms: slices.Clone(state.Alarms)}, nil
}

type records struct{ *Site }

func (s records) Load(context.Context) (*fleet.Record, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.loaded == nil {
		return nil, nil
	}
	return new(*s.loaded), nil
}

func (s records) decode() (r *fleet.Record, err error) {
	if s.record != nil {
		err = json.Unmarshal(s.record, &r)
	}
	return r, err
}

func (s records) Change(_ context.Context, _ fleet.Actor, _ string,
	f func(*fleet.Record) (*fleet.Record, error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	r, err := s.decode()
	if err == nil {
		r, err = f(r)
	}
	if err == nil {
		s.record, err = json.Marshal(r)
	}
	if err == nil {
		s.loaded, err = s.decode()
	}
	return err
}

func (s records) Retired(context.Context) ([]images.Digest, error) { return s.State().Retired, nil }

type updates struct{ *Site }

func (s updates) Find(_ context.Context, digest images.Digest) (*api.Release, error) {
	for _, r := range s.State().Depot {
		if r.Digest == digest {
			return &r, nil
		}
	}
	return nil, nil
}

func (s updates) Copy(_ context.Context, _ fleet.Actor, r *depot.Release) error {
	release := api.Release{Digest: r.Manifest.Digest, Name: r.Document.Name, Version: r.Document.Version}
	s.With(func(state *State) { state.Depot = append(state.Depot, release) })
	return nil
}

func (s updates) Start(ctx context.Context, by fleet.Actor, want *api.Update) (*api.Update, error) {
	release, _ := s.Find(ctx, want.Release.Digest)
	if release == nil {
		return nil, api.NotFound.Errorf("the release is not in the depot")
	}
	u := api.Update{Release: *release, By: by.Name, State: api.Done, Started: time.Now()}
	u.Hosts = []api.HostUpdate{{Name: "controller-0", ExpectedStart: u.Started}}
	s.With(func(state *State) {
		if state.Closed {
			u.Hosts[0].ExpectedStart = u.Started.Add(24 * time.Hour).Truncate(24 * time.Hour)
		}
		if want.DryRun {
			return
		}
		switch fault := state.Faults[release.Version]; fault {
		case Hangs:
			u.State = api.Running
		case FailsGate, CutsUplink:
			gate := map[Fault]string{FailsGate: "web", CutsUplink: fleet.UplinkGate}[fault]
			u.State = api.Paused
			u.Hosts[0].Failure = &api.Failure{Gate: gate,
				Reason: "health gate " + gate + " failed"}
		default:
			state.Fallback = new(state.Running)
			state.Running = *release.Ref()
		}
		u.ID = fmt.Sprintf("%04d", len(state.Updates)+1)
		state.Updates = append(state.Updates, u)
	})
	return &u, nil
}

func (s updates) Latest(context.Context) (*api.Update, error) {
	if all := s.State().Updates; len(all) > 0 {
		return &all[len(all)-1], nil
	}
	return nil, nil
}

func (s updates) Revert(context.Context, fleet.Actor, string) error {
	s.With(func(state *State) { state.Updates[len(state.Updates)-1].State = api.Done })
	return nil
}

func (s updates) Clear(context.Context, fleet.Actor, images.Digest) error { return nil }

type configs struct{ *Site }

// Show omits only the passwords of applications.
func (s configs) Show(ctx context.Context) (*spec.SiteConfig, error) {
	config, err := s.Stored(ctx)
	if config.Applications != nil {
		config.Applications = config.Public().Applications
	}
	return config, err
}

func (s configs) Stored(context.Context) (*spec.SiteConfig, error) {
	all := s.State().Configs
	return new(all[len(all)-1]), nil
}

func (s configs) Change(ctx context.Context, _ fleet.Actor, want *spec.SiteConfig, dryRun bool) (revision int64,
	err error) {
	if len(want.Applications) > 0 {
		have, _ := s.Stored(ctx)
		want, err = want.KeepPasswords(have)
	}
	if err == nil {
		err = want.Validate()
	}
	if err != nil || dryRun {
		return 0, api.Invalid.Wrap(err)
	}
	s.With(func(state *State) {
		revision = int64(len(state.Configs) + 1)
		state.Configs = append(state.Configs, *want)
		state.Configs[revision-1].Revision = revision
	})
	return revision, nil
}

func (s configs) Restore(ctx context.Context, by fleet.Actor, revision int64) error {
	_, err := s.Change(ctx, by, &s.State().Configs[revision-1], false)
	return err
}

type paths struct{ *Site }

func (s paths) Show(ctx context.Context) (*fleet.Snapshot, error) {
	config, err := configs(s).Show(ctx)
	holding := s.State().Holding
	out := &fleet.Snapshot{Settings: fleet.Settings{}, Active: "controller-0", Applied: !holding, Holding: holding}
	out.Settings.Add(fleet.SiteScope, config)
	return out, err
}

func (s paths) Change(ctx context.Context, by fleet.Actor, _ string, settings fleet.Settings) error {
	have, _ := configs(s).Show(ctx)
	want, err := fleet.WithSettings(have, settings)
	before := fleet.Settings{}
	after := fleet.Settings{}
	before.Add(fleet.SiteScope, have)
	if err == nil && want.Network.IsEmpty() {
		want.Network = nil
	}
	after.Add(fleet.SiteScope, want)
	if err == nil && !maps.Equal(before, after) {
		_, err = configs(s).Change(ctx, by, want, false)
	}
	return err
}
