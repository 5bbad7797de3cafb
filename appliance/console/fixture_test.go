package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// today is when all tests look at the site.
var today = time.Date(2026, 12, 20, 3, 41, 12, 0, time.UTC)

func clockOfTests() time.Time { return today }

func before(d time.Duration) time.Time { return today.Add(-d) }

// harbour is a site that tests make up: the API and the sessions of a console.
type harbour struct {
	mu        sync.Mutex // guards what follows
	role      string
	answers   map[string]any // by method and path without query
	calls     []string       // that changed something: method, path and body
	query     string         // of the last of them
	watch     []chan []api.Event
	following chan struct{}
	source    string        // that the session is good for; empty: that of tests
	begun     time.Time     // the session; zero: just now
	left      time.Duration // of the session; 0: all of it
	moved     chan string   // addresses from which it went on; nil: nobody listens

	backupsSent int // in all lists of backups of data

	logged     chan api.JournalLine // new lines of a journal that is followed
	unfollowed chan struct{}        // receives when its reader has left
}

func (h *harbour) Call(_ context.Context, who *api.Session, method, path string, in, out any) error {
	path, query, _ := strings.Cut(path, "?")
	h.mu.Lock()
	defer h.mu.Unlock()
	if method != http.MethodGet {
		body, _ := json.Marshal(in)
		h.calls = append(h.calls, method+" "+path+" "+string(body))
		h.query = query
	}
	if path == "/v1/alarm-overview" {
		return h.overview(query, out.(*api.Overview))
	}
	answer, ok := h.answers[method+" "+path]
	if !ok {
		return &api.Problem{Kind: api.NotFound, Status: 404, Detail: "cannot find " + path + ": no such thing"}
	}
	if err, ok := answer.(error); ok {
		return err
	}
	if all, ok := answer.(*api.DataBackups); ok {
		asked, _ := url.ParseQuery(query)
		selected := all.Select(api.DataBackupFilter{Item: asked.Get("item"), Newest: asked.Has("newest")})
		answer = selected
		h.backupsSent += len(selected.Items)
	}
	text, err := json.Marshal(answer)
	if err != nil || out == nil {
		return err
	}
	return json.Unmarshal(excerpt(text, query), out)
}

// overview does what the server does.
func (h *harbour) overview(query string, out *api.Overview) error {
	alarms, ok := h.answers["GET /v1/alarms"].(*api.List[*api.Alarm])
	if !ok {
		return h.answers["GET /v1/alarms"].(error)
	}
	asked, err := url.ParseQuery(query)
	if err != nil {
		return err
	}
	filter, err := api.ParseFilter(asked.Get("match"), today, api.AlarmKeys)
	from, _ := strconv.Atoi(asked.Get("from")) // none: the first
	limit, _ := strconv.Atoi(asked.Get("limit"))
	*out = *api.Summarize(alarms.Items, asked.Get("show"), filter.MatchesAlarm, from, limit, today)
	return err
}

// excerpt returns the part of a list that a query asks for. The positions of the next ones are numbers.
func excerpt(text []byte, query string) []byte {
	asked, err := url.ParseQuery(query)
	limit, limited := strconv.Atoi(asked.Get("limit"))
	var all api.List[json.RawMessage]
	if err != nil || limited != nil || json.Unmarshal(text, &all) != nil {
		return text
	}
	from, _ := strconv.Atoi(asked.Get("after") + asked.Get("before")) // none: the first
	all.Items = all.Items[min(from, len(all.Items)):]
	if len(all.Items) > limit {
		all.Items = all.Items[:limit]
		all.Next = strconv.Itoa(from + limit)
	}
	text, _ = json.Marshal(all) // of JSON, which does not fail
	return text
}

func (h *harbour) Permits(who *api.Session, _, _ string, _ any) error {
	if !who.Fresh(today) {
		return api.Denied.Errorf("cannot do this: it needs a new link")
	}
	return nil
}

func (h *harbour) Follow(ctx context.Context, _ int64, tell func([]api.Event) error) error {
	events := make(chan []api.Event)
	h.mu.Lock()
	h.watch = append(h.watch, events)
	h.mu.Unlock()
	select {
	case h.followed() <- struct{}{}:
	default:
	}
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case e := <-events:
			if err := tell(e); err != nil {
				return err
			}
		}
	}
}

// followed holds a token once somebody follows the changes. Unlike a site, the harbour does not replay earlier ones.
func (h *harbour) followed() chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.following == nil {
		h.following = make(chan struct{}, 1)
	}
	return h.following
}

// change makes an answer another one, and tells who watches.
func (h *harbour) change(key, kind string, answer any) {
	h.mu.Lock()
	h.answers[key] = answer
	watch := h.watch
	h.mu.Unlock()
	for _, w := range watch {
		select {
		case w <- []api.Event{{Revision: 9, Kind: kind}}:
		case <-time.After(time.Second): // it has left
		}
	}
}

func (h *harbour) session() *api.Session {
	h.mu.Lock()
	defer h.mu.Unlock()
	begun := h.begun
	if begun.IsZero() {
		begun = today
	}
	return &api.Session{
		Schema:   1,
		Role:     h.role,
		Operator: "anna",
		Source:   cmp.Or(h.source, "127.0.0.1"),
		Begun:    begun,
		Expires:  today.Add(cmp.Or(h.left, api.SessionLifetime)),
		ID:       "5e55",
		Home:     "the same browser",
	}
}

var errNone = api.Denied.Errorf("cannot go on: this session has ended")

func (h *harbour) Ticket(_ context.Context, ticket string) (*api.Session, error) {
	if ticket != "good" {
		return nil, errNone
	}
	return h.session(), nil
}

func (h *harbour) BeginSession(ctx context.Context, ticket, _ string, _ *api.Session) (string, *api.Session, error) {
	s, err := h.Ticket(ctx, ticket)
	return "secret", s, err
}

func (h *harbour) Session(_ context.Context, secret string) (*api.Session, error) {
	if secret != "secret" {
		return nil, errNone
	}
	return h.session(), nil
}

func (h *harbour) ExtendSession(ctx context.Context, secret string) (*api.Session, error) {
	s, err := h.Session(ctx, secret)
	if err == nil {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.left = api.SessionLifetime
		s.Expires = today.Add(h.left)
	}
	return s, err
}

func (h *harbour) MoveSession(ctx context.Context, secret, proof, source string) (*api.Session, error) {
	s, err := h.Session(ctx, secret)
	if err != nil || proof != s.Home {
		return nil, errNone
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.source = source
	select {
	case h.moved <- source:
	default:
	}
	return s, nil
}

func (h *harbour) EndSession(context.Context, string) error { return nil }

func release(version string) *api.Release {
	return &api.Release{
		Digest: images.DigestOf(
			[]byte(version),
		), Name: "kubernetes-ceph", Version: images.Version(version), Kernel: "6.12.57",
		Size: 1 << 30, Created: before(50 * time.Hour),
		Signers: &api.ReleaseSigners{Release: "sha256:3f1c9a0b77de", SecureBoot: "sha256:c07d51e6a942"},
	}
}

func machine(name string, personality api.Personality, used int64) *api.Host {
	id := images.DigestOf([]byte(name)).Hex()
	h := &api.Host{
		Schema: 1, ID: id[:36], Name: name, Phase: api.InService, Personality: personality,
		Software: api.Software{
			Running:  release("2.1.0"),
			Fallback: release("2.0.0"),
			Slot:     "a",
			Phase:    "committed",
			Progress: 100,
		},
		Components: []api.Component{
			{Name: "kubernetes", State: api.Ready, Done: 12, Steps: 12},
			{Name: "ceph", State: api.Ready, Done: 9, Steps: 9},
		},
		HostStatus: api.HostStatus{
			Administrative: api.Unlocked, Operational: api.Enabled, Availability: api.Available,
			Addresses: []string{"10.77.0.11/24"}, Origin: "disk", SecureBoot: "enabled",
			Vitals: &api.Vitals{Used: used << 30},
			Stop: &api.RestartImpact{
				Stops: []string{"14 pods on this host, until others run in their place"},
				Stays: []string{"all volumes"},
			},
			LastSeen: before(4 * time.Second),
		},
		HostAdmission: api.HostAdmission{
			Fingerprint: images.DigestOf([]byte(id)), FirstSeen: before(231 * 24 * time.Hour),
		},
		HostHardware: api.HostHardware{
			Serial: "7Q2F8X" + id[:1], Product: "Dell Inc. PowerEdge XR11", MACs: []string{"52:54:00:44:74:62"},
			CPUs: 32, Memory: 64 << 30, Storage: 4 << 40,
		},
	}
	return h
}

// healthy is a site of three hosts on which all is well.
func healthy() *harbour {
	hosts := []*api.Host{
		machine("controller-0", "controller", 26),
		machine("worker-0", "worker", 40),
		machine("worker-1", "worker", 37),
	}
	return site(hosts, nil, nil)
}

func site(hosts []*api.Host, alarms []*api.Alarm, update *api.Update) *harbour {
	h := &harbour{role: "operator", answers: map[string]any{
		"GET /v1/site":   &api.Site{Schema: 1, Name: "harbour", Controllers: []string{"https://10.77.0.2:7443"}},
		"GET /v1/hosts":  &api.List[*api.Host]{Items: hosts},
		"GET /v1/alarms": &api.List[*api.Alarm]{Items: alarms},
		"GET /v1/sessions": &api.List[api.Session]{Items: []api.Session{
			{
				ID: "5e55", Operator: "anna", Role: "admin", Source: "127.0.0.1", Begun: today,
				Expires: today.Add(time.Hour),
			},
			{
				ID: "f0e1", Operator: "bert", Role: "reader", Source: "10.0.0.9",
				Agent: "<img src=x> iPhone Safari/604.1",
				Begun: before(50 * time.Hour), Expires: today.Add(2000 * time.Hour), Used: before(time.Hour),
				Device: true,
			},
		}},
	}}
	releases := []api.Release{*release("2.2.0"), *release("2.1.0"), *release("2.0.0")}
	releases[1].Current = true
	h.answers["GET /v1/releases"] = &api.List[api.Release]{Items: releases}
	h.answers["GET /v1/release-keys"] = &api.List[api.ReleaseKey]{Items: []api.ReleaseKey{
		{ID: "sha256:3f1c9a0b77de", State: api.KeyBuiltIn}, {ID: "sha256:90be4417c2aa", State: api.KeyRevoked},
	}}
	h.answers["GET /v1/alarm-kinds"] = json.RawMessage(
		`{"items": [{"id": "disk-failing", "means": "The disk reports that it will stop.",
		"effect": "When it does, the data on it have one copy fewer.", "remedy": [
		{"do": "Order a disk of at least this size today."},
			{"do": "Look which disk it is.", "run": "roost host show HOST"}]},
		{"id": "ceph-slow", "area": "Ceph"}]}`,
	)
	past := &api.Update{
		Schema: 1, ID: "17", Release: *release("2.1.0"), State: api.Done, By: "operator/anna",
		Started:  before(230 * time.Hour),
		Finished: before(230*time.Hour - 26*time.Minute),
	}
	for _, a := range alarms {
		h.answers["GET /v1/alarms/"+a.ID] = a
	}
	for _, host := range hosts {
		past.Hosts = append(past.Hosts, api.HostUpdate{Host: host.ID, Name: host.Name, State: "done"})
		at := "GET /v1/hosts/" + host.Name
		do := strings.Replace(at, "GET", "POST", 1)
		h.answers[at+"/fence"] = &api.HostFencing{
			Name: host.Name, Proofs: []api.Proof{api.ProofLease},
			Guard: &api.Guard{Paths: []api.Path{{Network: "10.0.0.0/24", Up: true}}},
		}
		h.answers[do+"/forget"] = &api.AdminResult{Host: host}
		h.answers[do+"/move-disks"] = &api.AdminResult{Host: host,
			Forecast: &api.DiskForecast{Disks: 2, Bytes: 20 << 30, Free: 300 << 30, Seconds: 214}}
		h.answers[do+"/lock"] = &api.AdminResult{Host: host}
		h.answers[do+"/shutdown"] = &api.AdminResult{Host: host}
		h.answers[at] = host
		h.answers[do+"/power"] = &api.PowerResult{Host: host}
		h.answers[at+"/health"] = &api.Health{Host: host.Name, Availability: host.Availability}
		h.equip(host)
		h.answers[at+"/links"] = links()
		h.answers[do+"/encryption"] = host
		h.answers[do+"/reset"] = &api.AdminResult{Host: host}
		h.answers[do+"/recover"] = &api.SealedHost{Name: host.Name, Reason: "Secure Boot is disabled",
			Model: host.Product, Serial: host.Serial, Address: "10.77.0.11"}
		h.answers[at+"/firewall"] = exampleFirewall()
		h.answers[at+"/graphs"] = exampleGraphs("hour", time.Minute, 60, api.HostGauges())
	}
	h.answers["GET /v1/site/secrets"] = &api.SecretsStatus{
		Replaces: []string{"Ceph: the keys of all daemons"}, Effects: []string{"each host restarts"},
		Remaining: []api.RemainingSecret{{Name: "passwords of BMCs", Next: "change them"}},
	}
	h.answers["GET /v1/ceph/graphs"] = exampleGraphs("month", 4*time.Hour, 180, api.CephGauges())
	updates := []*api.Update{past}
	if update != nil {
		updates = append(updates, update)
		h.answers["GET /v1/updates/latest"] = update
		h.answers["GET /v1/updates/"+update.ID] = update
	}
	h.answers["GET /v1/updates"] = &api.List[*api.Update]{Items: updates}
	plan := &api.Update{Release: *release("2.2.0")}
	for _, host := range hosts {
		plan.Hosts = append(plan.Hosts, api.HostUpdate{Host: host.ID, Name: host.Name, State: "waiting"})
	}
	h.answers["POST /v1/updates"] = plan
	h.answers["GET /v1/services"] = &api.List[*api.ServiceGroup]{}
	h.answers["GET /v1/workloads"] = workloads()
	h.answers["GET /v1/registry/images"] = registryImages()
	h.answers["GET /v1/applications"] = &api.Applications{Items: []api.Application{*failedApplication()}}
	h.answers["GET /v1/applications/feeds"] = failedApplication()
	answerVMImages(h)
	answerVMs(h)
	answerOperations(h)
	h.answerDataBackups(len(alarms) > 0)
	h.answers["GET /v1/volumes/repairs"] = &api.VolumeRepairs{Items: []api.VolumeRepair{
		{Volume: "kubernetes/pvc-1", Snapshot: "roost-repair-1", HostName: "worker-0", State: api.Done, Output: "ok"},
	}}
	h.answers["GET /v1/site/verification"] = verification()
	h.answers["GET "+checklistCall] = productionChecklist()
	h.answers["GET /v1/usage"] = exampleUsage(hosts)
	h.addPackages()
	h.configure()
	h.administer(len(alarms) > 0)
	h.answers["GET /v1/events"] = &api.List[*api.Entry]{Items: events(hosts, alarms)}
	return h
}

// events are what led to the alarms, and what people did, the newest first.
func events(hosts []*api.Host, alarms []*api.Alarm) (out []*api.Entry) {
	for _, a := range alarms {
		e := &api.Entry{
			Schema: 1, Time: a.Raised, Change: "raised", Alarm: a.ID, Condition: a.Condition, Title: a.Title,
			Name: a.Name,
		}
		out = append(out, e)
	}
	for i, h := range hosts {
		e := &api.Entry{
			Schema: 1, Time: before(time.Duration(i+9) * time.Hour), Change: "approve host", By: "operator/anna",
			Name: h.Name,
		}
		e.Text = "with the smallest disk"
		if i == 1 {
			e.Result = "denied"
		}
		out = append(out, e)
	}
	slices.SortFunc(out, func(a, b *api.Entry) int { return b.Time.Compare(a.Time) })
	return out
}

// links returns a bond that has lost a member.
func links() *api.List[api.LinkStatus] {
	i := hardware()
	members := []string{"eno1", "eno2"}
	addresses := []string{"10.77.0.2/24"}
	i.Links = []api.Link{
		{Name: "eno1", Kind: "ethernet", State: api.LinkUp, Speed: 25000, MTU: 1500, Neighbor: "switch-a Ethernet7"},
		{Name: "eno2", Kind: "ethernet", State: api.LinkDown, MTU: 1500},
		{Name: "bond0", Kind: "bond", Mode: spec.LACP, Lower: members, State: "up", MTU: 1500, Addresses: addresses},
	}
	bond := spec.Bond{Interfaces: members, Parameters: spec.BondParameters{Mode: spec.LACP}}
	bond.Addresses = addresses
	c := &spec.Config{Shared: spec.Shared{Network: &spec.Network{
		Ethernets: map[string]spec.Ethernet{"eno1": {}, "eno2": {}}, Bonds: map[string]spec.Bond{"bond0": bond},
	}}}
	return &api.List[api.LinkStatus]{Items: i.CompareLinks(c)}
}

func hardware() *api.Inventory {
	i := &api.Inventory{
		Schema: 1, Memory: 64 << 30,
		Disks: []api.Disk{
			{Path: "/dev/nvme0n1", Size: 960197124096, Model: "SAMSUNG MZQL2960HCJR", Serial: "S6XNNS0T312"},
			{Path: "/dev/nvme1n1", Size: 3840755982336, Model: "SAMSUNG MZQL23T8HCLS", Serial: "S64HNE0T501"},
		},
		NICs: []api.NIC{
			{Name: "eno1", MAC: "52:54:00:44:74:62", Carrier: true, Speed: 25000, Neighbour: "switch-a Ethernet7"},
			{Name: "eno2", MAC: "52:54:00:44:74:63"},
		},
	}
	i.CPU.Model = "Intel(R) Xeon(R) Gold 6338N CPU @ 2.20GHz"
	i.CPU.Cores = 32
	i.CPU.Sockets = 1
	i.Firmware.Vendor = "Dell Inc."
	i.Firmware.Version = "1.15.2"
	i.Firmware.Kind = "uefi"
	return i
}

func alarm(
	id, kind, title string,
	severity api.Severity,
	host *api.Host,
	rest, text, remedy string,
	ago time.Duration,
) *api.Alarm {
	return &api.Alarm{
		Schema: 1, ID: id, Title: title, Remedy: remedy, State: api.Active, Raised: before(ago), Changed: before(ago),
		Condition: api.Condition{
			Kind:     kind,
			Entity:   "host/" + host.ID + rest,
			Severity: severity,
			Text:     text,
		}, Name: host.Name + rest,
	}
}

// broken is a site on which much is wrong: a host is off, a disk fails, an update has stopped, two machines ask to
// join, and one of them calls itself something that is no text.
func broken() *harbour {
	controller := machine(
		"controller-0",
		"controller",
		58,
	)
	first := machine(
		"worker-0",
		"worker",
		40,
	)
	second := machine(
		"worker-1",
		"worker",
		0,
	)
	second.Availability = api.Offline
	second.LastSeen = before(
		26 * time.Minute,
	)
	second.Reason = "no report for 26 minutes"
	second.Vitals = nil
	controller.Encryption = &api.Encryption{State: api.Encrypted}
	first.Availability = api.Degraded
	first.Reason = "disk nvme0n1 is failing"
	first.Software.Failures = []api.Failure{{
		Release: "sha256:22", Version: "2.2.0", Gate: "kubernetes", Reason: "node not ready after 3 min",
		Time: before(time.Hour),
		Log: []string{
			"kubelet[812]: failed to run Kubelet: <b>no such file</b>",
			"systemd[1]: kubelet.service: Failed with result 'exit-code'.",
		},
	}}
	first.Components[0] = api.Component{
		Name: "kubernetes", State: api.Failed, Step: "kubelet", Done: 6, Steps: 12,
		Reason: "<b>no answer</b> within 30 s",
	}
	joining := machine("new-9c1f03be", "", 0)
	hostile := machine("new-0b5e1100", "", 0)
	for _, h := range []*api.Host{joining, hostile} {
		h.Phase = api.Discovered
		h.Software = api.Software{}
		h.Components = nil
		h.FirstSeen = before(29 * time.Minute)
		h.Availability = api.Online
		h.Vitals = nil
	}
	hostile.Serial = `"><img src=x onerror=alert(1)><script>alert(2)</script>`
	off := alarm(
		"a1",
		"host-offline",
		"Host is offline",
		api.Critical,
		second,
		"",
		"worker-1 has not been heard of for 26 min, and runs pods that have no other place",
		"See that it is on and connected; it returns by itself",
		26*time.Minute,
	)
	off.Service = true
	follows := alarm(
		"a4",
		"ceph-slow",
		"Ceph has too few copies",
		api.Minor,
		second,
		"",
		"a third of the data has 2 copies instead of 3",
		"",
		20*time.Minute,
	)
	follows.Cause = "a1"
	clock := alarm(
		"a3",
		"no-time",
		"No time server answers",
		api.Minor,
		controller,
		"",
		"10.0.0.5 has not answered for 5 h",
		"Check the addresses of the time servers",
		5*time.Hour,
	)
	clock.Acknowledged = &api.Annotation{By: "operator/ben", Time: before(4 * time.Hour), Note: "firewall, ticket 4411"}
	disk := alarm(
		"a2",
		"disk-failing",
		"Disk is failing",
		api.Major,
		first,
		"/disk/S6XNNS0T312",
		"4 % of its spare blocks are left, its limit is 10 %",
		"Order a disk of at least this size today, and replace this one before it stops",
		5*time.Minute,
	)
	disk.Next = "roost host show worker-0"
	out := site(
		[]*api.Host{controller, first, second, joining, hostile},
		[]*api.Alarm{clock, off, disk, follows},
		stopped(controller, first, second),
	)
	out.answers["GET /v1/site/services"] = withoutOneHost()
	return out
}

func stopped(controller, first, second *api.Host) *api.Update {
	failure := &api.Failure{Reason: "node not ready after 3 min"}
	if len(first.Software.Failures) > 0 {
		failure = &first.Software.Failures[0]
	}
	return &api.Update{
		Schema: 1, ID: "18a3f2", Release: *release("2.2.0"), Parallelism: 1, State: api.Paused,
		Reason: "worker-0 did not hold the release",
		By:     "operator/anna", Started: before(70 * time.Minute),
		Hosts: []api.HostUpdate{
			{
				Host:     second.ID,
				Name:     second.Name,
				State:    "done",
				Phase:    "committed",
				Started:  before(70 * time.Minute),
				Finished: before(63 * time.Minute),
			},
			{
				Host:     first.ID,
				Name:     first.Name,
				State:    "failed",
				Phase:    "rolled-back",
				Started:  before(63 * time.Minute),
				Finished: before(time.Hour),
				Failure:  failure,
			},
			{Host: controller.ID, Name: controller.Name, State: "waiting"},
		},
	}
}

// fresh is a site that was made a moment ago: one host and nothing else.
func fresh() *harbour {
	h := machine("controller-0", "controller", 3)
	h.Components = nil
	h.FirstSeen = before(2 * time.Minute)
	h.Software.Fallback = nil
	out := site([]*api.Host{h}, nil, nil)
	out.answers["GET /v1/updates"] = &api.List[*api.Update]{}
	out.answers["GET /v1/events"] = &api.List[*api.Entry]{}
	return out
}

// stormy is a site of 200 machines on which a switch has failed: a third of them are off, and each brings its own
// alarms.
func stormy() *harbour {
	var hosts []*api.Host
	var alarms []*api.Alarm
	for i := range 200 {
		h := machine(fmt.Sprintf("worker-%03d", i), "worker", int64(20+i%40))
		hosts = append(hosts, h)
		for disk := range 4 {
			a := alarm(
				fmt.Sprintf("d%02d%d", i, disk), "disk-slow", "Disk is slow", api.Minor, h,
				fmt.Sprintf("/disk/S6XNNS0T%02d%d", i, disk),
				"it needs 80 ms for a write, its limit is 40 ms", "Look at what writes to it",
				time.Duration(i)*time.Minute,
			)
			alarms = append(alarms, a)
		}
		if i%3 != 0 {
			continue
		}
		h.Availability = api.Offline
		h.LastSeen = before(26 * time.Minute)
		h.Vitals = nil
		off := alarm(
			fmt.Sprintf("o%02d", i), "host-offline", "Host is offline", api.Critical, h, "",
			h.Name+" has not been heard of for 26 min", "See that it is on and connected; it returns by itself",
			26*time.Minute,
		)
		off.Service = true
		alarms = append(alarms, off)
	}
	return site(hosts, alarms, stopped(hosts[0], hosts[1], hosts[2]))
}

// large is a healthy site of 200 hosts.
func large() *harbour {
	hosts := []*api.Host{machine("controller-0", "controller", 26)}
	for i := range 199 {
		hosts = append(hosts, machine(fmt.Sprint("worker-", i), "worker", int64(20+i%40)))
	}
	return site(hosts, nil, nil)
}
