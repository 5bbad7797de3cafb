package ceph

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"roost/appliance/api"
	"roost/appliance/component"
	"roost/appliance/component/componenttest"
	"roost/appliance/spec"
	"roost/images/durable"
)

var update = flag.Bool("update", false, "rewrite the golden files")

const fsid = "6f7c1c1e-52a0-4a3e-9d29-3a1d5a7d7f10"

func someKeys() map[string]string {
	keys := map[string]string{secretFSID: fsid}
	for _, user := range append(poolUsers(), userMonitor, userAdmin, userReader, userBootstrap, manager("one"),
		metadata("one"), gateway("one")) {
		keys[user] = keyOf([]byte("seed"), user)
	}
	keys[secretAccess], keys[secretSecret], keys[osdKeys] = "ACCESS", "AQ-secret", "AQ-osds"
	return keys
}

// TestFiles holds every setting and unit of a controller and of a host with disks only.
func TestFiles(t *testing.T) {
	placement := placedOn("id-one")()
	p := plan{spec: spec.Ceph{}.Defaults(), node: "one", own: netip.MustParseAddr("10.77.0.2"),
		address: netip.MustParseAddr("10.77.0.2"), clusterAddr: netip.MustParseAddr("10.78.0.2"), memory: 32 << 30,
		placement: placement, monHost: placement.MonHost(), roles: rolesOf(placement, "id-one"), hasMonitor: true}
	plain := osd{Path: "/dev/disk/by-id/a", UUID: "01234567-89ab-cdef-0123-456789abcdef", ID: 3}
	secret := plain
	secret.Encrypted, secret.ID = true, 4
	for name, change := range map[string]func(*plan){
		"controller": func(*plan) {},
		"worker":     func(p *plan) { p.hasMonitor, p.roles = false, roles{} },
		"services":   func(p *plan) { p.spec.Files, p.spec.Objects = true, true },
		"one-copy": func(p *plan) {
			p.spec.Copies, p.spec.Pools, p.memory = 1, []string{"a", "b"}, 8<<30
			p.address = netip.MustParseAddr("fd00::2")
			p.own, p.clusterAddr, p.monHost = p.address, p.address, api.MonitorAddress(p.address)
		},
	} {
		t.Run(name, func(t *testing.T) {
			p := p
			change(&p)
			files := plannedFiles(p, someKeys())
			if name == "worker" {
				for _, o := range []osd{plain, secret} {
					files = append(files, o.mkfsUnit(fsid).File(), o.unit().File())
				}
			}
			if name == "controller" {
				for _, u := range []component.Unit{foundUnit(p, fsid), joinUnit(p), isolateUnit(p, fsid, "mark"),
					setAsideUnit(p, "removed"), rebuildUnit(p, fsid, "mark", &secret)} {
					files = append(files, u.File())
				}
			}
			var got strings.Builder
			for _, f := range files {
				fmt.Fprintf(&got, "-- %s %o --\n%s", f.Path, f.Mode, f.Text)
			}
			path := filepath.Join("testdata", name+".golden")
			if *update {
				if err := os.WriteFile(path, []byte(got.String()), 0o644); err != nil {
					t.Fatal(err)
				}
			}
			want, err := os.ReadFile(path)
			if err != nil || string(want) != got.String() {
				t.Errorf("files changed (%v); got\n%s", err, got.String())
			}
		})
	}
}

// world is a machine with disks, systemd and Ceph, as far as a bring-up sees them.
type world struct {
	filesEpoch int            // of the file system map
	monitorOps string         // JSON of the operations in the monitor
	total      int64          // memory; 8 GiB if zero
	stalled    string         // path of a disk that does not respond
	damaged    string         // UUID of an OSD that does not start
	configured string         // changes of options through admin sockets
	restarts   map[string]int // of running units

	t      *testing.T
	root   string
	signer *componenttest.Signer

	mu      sync.Mutex // guards the fields below
	disks   map[string][]byte
	units   map[string]string // to state
	started map[string]time.Time
	osds    []member
	downs   []downStamp
	logins  map[string]string // keys of OSDs, by UUID
	locks   map[string]string // keys of encrypted disks, likewise
	pools   []pool
	groups  string // state of all placement groups; empty: all is well
	files   bool   // a file system
	maps    clusterMaps
	shared  bool            // and a place in it for volumes of pods
	users   string          // keyrings that were imported
	objects map[string]bool // users of the gateway, by the names of their keys
	shown   tls.Certificate // by the gateway, since it started
	figures string          // address
	options map[string]map[string]string
	peers   peers
	acts    []string
	left    int // acts before the daemon dies; negative: it lives
}

const gatewayUnit = "ceph-radosgw@one.service"

var errDied = errors.New("the daemon died")

// act counts what changes the world. The one before which the daemon dies does not happen, and none after it.
func (w *world) act(format string, args ...any) error {
	if w.left == 0 {
		return errDied
	}
	w.left--
	w.acts = append(w.acts, fmt.Sprintf(format, args...))
	return nil
}

func (w *world) Addresses() []string { return []string{"10.77.0.2"} }

func (w *world) Memory() (int64, error) { return cmp.Or(w.total, 8<<30), nil }

func (w *world) UnitState(_ context.Context, unit string) (string, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if state, ok := w.units[unit]; ok {
		return state, nil
	}
	return "inactive", nil
}

func (w *world) UnitStarted(_ context.Context, unit string) (time.Time, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.started[unit], nil
}

func (w *world) StopUnit(_ context.Context, unit string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.units[unit] != "" {
		if err := w.act("stop %s", unit); err != nil {
			return err
		}
	}
	w.markDown(unit)
	delete(w.units, unit)
	return nil
}

var (
	makes = regexp.MustCompile(`ceph-osd --mkfs --id (\d+) --osd-uuid (\S+)`)
	runs  = regexp.MustCompile(`ceph-osd --foreground --id (\d+)`)
	link  = regexp.MustCompile(`ln -sf?n? (\S+) `)
	opens = regexp.MustCompile(`cryptsetup open .* (\S+) ceph-\S+\n`)
	hands = regexp.MustCompile(`LoadCredential=(\S+):/(\S+)`)
)

// runOSD does what the services of OSDs do, and returns the state that they come to.
func (w *world) runOSD(text string) string {
	begin, run := makes.FindStringSubmatch(text), runs.FindStringSubmatch(text)
	if begin == nil && run == nil {
		return "active"
	}
	handed := map[string]string{}
	for _, found := range hands.FindAllStringSubmatch(text, -1) {
		b, err := os.ReadFile(filepath.Join(w.root, found[2]))
		if err != nil {
			return "failed"
		}
		handed[found[1]] = string(b)
	}
	device, header := link.FindStringSubmatch(text)[1], finished
	if found := opens.FindStringSubmatch(text); found != nil {
		device, header = found[1], newLUKS
	}
	content := w.disks[device]
	if begin != nil {
		if !blank(content[:4]) && !bytes.HasPrefix(content, []byte("bluestore")) &&
			!bytes.HasPrefix(content, []byte(luksMagic)) {
			w.t.Errorf("OSD made on %s, which holds %q", device, content[:8])
		}
		copy(content, header(begin[2], fsid, begin[1]))
		w.locks[begin[2]] = handed["disk"]
		return "active"
	}
	found, err := inspect(bytes.NewReader(content), int64(len(content)), nil)
	if err != nil || found.osd == nil || found.osd.meta["whoami"] != run[1] || found.osd.uuid == w.damaged ||
		w.locks[found.osd.uuid] != handed["disk"] ||
		!strings.Contains(handed["keyring"], "key = "+w.logins[found.osd.uuid]+"\n") {
		return "activating"
	}
	return "active"
}

func (w *world) StartUnit(_ context.Context, unit string) error {
	text, err := os.ReadFile(filepath.Join(w.root, unitDir, unit))
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err := w.act("start %s", unit); err != nil {
		return err
	}
	w.units[unit], w.started[unit] = w.runOSD(string(text)), time.Now()
	if unit == gatewayUnit {
		if w.shown, err = tls.LoadX509KeyPair(filepath.Join(w.root, keyDir, gatewayCert),
			filepath.Join(w.root, keyDir, gatewayKey)); err != nil {
			return err
		}
	}
	for i := range w.osds {
		if w.units[unit] == "active" && unit == fmt.Sprintf("ceph-osd@%d.service", w.osds[i].ID) {
			w.osds[i].Up, w.osds[i].In, w.osds[i].UpFrom, w.osds[i].State = 1, 1, len(w.acts), nil
			w.osds[i].Public.Addresses = []typedAddress{{Type: "v2"}}
			if w.options["ms_bind_msgr1"]["value"] != "false" {
				w.osds[i].Public.Addresses = append(w.osds[i].Public.Addresses, typedAddress{Type: "v1"})
			}
		}
	}
	return nil
}

// Run is the ceph program.
func (w *world) Run(_ context.Context, input []byte, program string, args ...string) ([]byte, error) {
	if string(input) == queryScript {
		input, program, args = nil, "ceph", args[2:]
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.Equal(args, []string{"--version"}) && program != w.maps.broken {
		return nil, nil
	}
	if !w.ownQuorum() && !w.peers.quorum {
		return nil, errors.New("timed out")
	}
	if out, known, err := w.runMonitorCommand(input, args); known {
		return out, err
	}
	if program == "radosgw-admin" {
		return nil, w.makeUser(input, args)
	}
	if program == "crushtool" {
		return w.runCrushtool(args)
	}
	if out, known, err := w.runMapCommand(input, args); known {
		return out, err
	}
	if program != "ceph" || args[0] != "--connect-timeout" || strings.Contains(strings.Join(args, " "), "==") {
		return nil, fmt.Errorf("cannot run %s %q", program, args)
	}
	args = args[2:]
	keyring := filepath.Join(w.root, confDir, "ceph.client.admin.keyring")
	keeper := args[0] == "--name" && args[1] == userBootstrap
	if keeper {
		keyring, args = args[3], args[4:]
	}
	line := strings.TrimSuffix(strings.Join(args, " "), " --format json")
	if _, err := os.Stat(keyring); err != nil ||
		keeper && !slices.Contains([]string{"osd new", "osd dump", "osd purge", "pg stat"}, args[0]+" "+args[1]) {
		return nil, fmt.Errorf("access denied to %s: %w", line, err)
	}
	switch {
	case line == "config dump":
		return json.Marshal(slices.Collect(maps.Values(w.options)))
	case line == "pg stat":
		return json.Marshal(map[string]any{"pg_ready": true, "pg_summary": map[string]any{
			"num_pg_by_state": []any{map[string]any{"name": w.groupState(), "num": 33}}, "num_pgs": 33}})
	case strings.HasPrefix(line, "osd new "):
		return w.newOSD(args[2], input)
	}
	if err := w.act("ceph %s", line); err != nil {
		return nil, err
	}
	switch fields := strings.Fields(line); fields[1] + " " + fields[2] {
	case "import --in-file":
		w.users += string(input)
	case "set global":
		w.options[fields[3]] = map[string]string{"section": "global", "name": fields[3], "value": fields[4]}
	case "set mgr":
		w.figures = fields[4]
	case "new " + fileSystem:
		i := slices.IndexFunc(w.pools, func(p pool) bool { return p.Name == fields[3] })
		w.pools[i].Applications[fileSystem], w.files = map[string]any{"metadata": fileSystem}, true
	case "subvolumegroup create":
		if !w.files || fields[4] != sharedGroup {
			return nil, fmt.Errorf("no file system for %s", line)
		}
		w.shared = true
	case "pool create":
		size, _ := strconv.Atoi(w.options["osd_pool_default_size"]["value"]) // 0 fails the step
		w.pools = append(w.pools, pool{Name: fields[3], Groups: 16, Size: size, MinSize: minSize(size),
			Applications: map[string]map[string]any{}})
	case "pool application":
		i := slices.IndexFunc(w.pools, func(p pool) bool { return p.Name == fields[4] })
		if fields[3] == "set" {
			w.pools[i].Applications[fields[5]][fields[6]] = fields[7]
			return nil, nil
		}
		if fields[3] == "rm" {
			delete(w.pools[i].Applications[fields[5]], fields[6])
			return nil, nil
		}
		w.pools[i].Applications[fields[5]] = map[string]any{}
	case "pool set":
		return nil, w.setPool(fields[3], fields[4], fields[5])
	default:
		return nil, fmt.Errorf("unknown command %s", line)
	}
	return nil, nil
}

// setPool refuses what Ceph refuses, and resets min_size as it does.
func (w *world) setPool(name, setting, value string) error {
	n, err := strconv.Atoi(value)
	p := &w.pools[slices.IndexFunc(w.pools, func(p pool) bool { return p.Name == name })]
	switch {
	case err != nil:
		return err
	case p.Type == erasure:
		return errors.New("can not change the size of an erasure-coded pool")
	case setting == "size" && n == 1 && w.options["mon_allow_pool_size_one"]["value"] != "true":
		return errors.New("configuring pool size as 1 is disabled by default")
	case setting == "size":
		least, _ := strconv.Atoi(w.options["osd_pool_default_min_size"]["value"])
		p.Size, p.MinSize = n, min(least, n)
	case n > p.Size:
		return fmt.Errorf("pool min_size must be between 1 and size, which is set to %d", p.Size)
	default:
		p.MinSize = n
	}
	return nil
}

func (w *world) newOSD(uuid string, input []byte) ([]byte, error) {
	var secret struct {
		Key string `json:"cephx_secret"`
	}
	if err := json.Unmarshal(input, &secret); err != nil || secret.Key == "" {
		return nil, fmt.Errorf("no secret in %q: %w", input, err)
	}
	id := 0
	for _, m := range w.osds {
		if m.UUID == uuid && w.logins[uuid] == secret.Key {
			return fmt.Appendf(nil, "%d\n", m.ID), nil
		}
		id = max(id, m.ID+1)
	}
	if err := w.act("ceph osd new"); err != nil {
		return nil, err
	}
	w.osds, w.logins[uuid] = append(w.osds, member{ID: id, UUID: uuid, In: 1, State: []string{"new"}}), secret.Key
	return fmt.Appendf(nil, "%d\n", id), nil
}

func (w *world) status() []byte {
	health := map[string]any{"status": "HEALTH_OK"}
	for _, m := range w.osds {
		if w.units[fmt.Sprintf("ceph-osd@%d.service", m.ID)] != "active" {
			health = map[string]any{"status": "HEALTH_WARN",
				"checks": map[string]any{
					"OSD_DOWN": map[string]any{"summary": map[string]any{"message": "1 osds down"}}}}
		}
	}
	services := map[string]string{}
	if w.units["ceph-mgr@one.service"] == "active" {
		services["prometheus"] = "http://" + w.figures + ":9283/"
	}
	files := map[string]any{"by_rank": []any{}, "epoch": w.filesEpoch}
	if w.files {
		files["id"] = 1
	}
	if w.files && w.serves("ceph-mds@one.service", metadata("one")) {
		files["by_rank"] = []any{map[string]any{"status": "up:active"}}
	}
	b, err := json.Marshal(map[string]any{
		"quorum_names": []string{"one"}, "health": health, "mgrmap": map[string]any{"available": len(services) > 0,
			"services": services}, "fsmap": files,
		"pgmap": map[string]any{"pgs_by_state": []any{map[string]any{"state_name": w.groupState(), "count": 33}}},
	})
	if err != nil {
		w.t.Error(err)
	}
	return b
}

// groupState is the state of all placement groups.
func (w *world) groupState() string { return cmp.Or(w.groups, "active+clean") }

// serves reports whether a service is up that the cluster knows.
func (w *world) serves(unit, user string) bool {
	return w.units[unit] == "active" && strings.Contains(w.users, "["+user+"]\n\tkey = "+someKeys()[user])
}

// memory is an open disk of the world.
type memory struct {
	w    *world
	path string
}

func (m memory) ReadAt(b []byte, at int64) (int, error) {
	return bytes.NewReader(m.w.disks[m.path]).ReadAt(b, at)
}

func (m memory) WriteAt(b []byte, at int64) (int, error) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	if err := m.w.act("wipe %s at %d", m.path, at); err != nil {
		return 0, err
	}
	return copy(m.w.disks[m.path][at:], b), nil
}

func (m memory) Close() error { return nil }

func (m memory) Sync() error { return nil }

func (m memory) Size() int64 { return int64(len(m.w.disks[m.path])) }

func (w *world) open(path string, _ bool) (Device, error) {
	if path == w.stalled {
		<-w.t.Context().Done()
	}
	if w.disks[path] == nil {
		return nil, errors.New("there is no such device")
	}
	return memory{w, path}, nil
}

func newWorld(t *testing.T) *world {
	w := &world{t: t, root: t.TempDir(), disks: map[string][]byte{}, units: map[string]string{},
		started: map[string]time.Time{}, objects: map[string]bool{}, left: -1,
		logins: map[string]string{}, locks: map[string]string{}, options: map[string]map[string]string{}}
	w.signer = componenttest.NewSigner(t)
	for _, path := range []string{"/dev/a", "/dev/b", "/dev/c", "/dev/d"} {
		w.disks[path] = make([]byte, 10<<20)
	}
	return w
}

// restart is what a power cut leaves, whatever was under way.
func (w *world) restart() {
	for _, dir := range []string{"run", "etc"} {
		if err := os.RemoveAll(filepath.Join(w.root, dir)); err != nil {
			w.t.Fatal(err)
		}
	}
	w.units, w.left = map[string]string{}, -1
}

// host is the daemon of the world, newly started.
func (w *world) host() *Agent {
	return New(Config{
		Root: w.root, Machine: w, Keys: w.keyFiles(), OpenDisk: w.open, Node: "one", ID: "id-one",
		Placement: placedOn("id-one"), EpochOf: func(*api.Placement) int64 { return 1 }, Now: time.Now,
		Dial: w.dial, Controller: true, InImage: true, FreeSpace: func() (int, error) { return 50, nil },
		Signatures: w.signatures,
		Join: func(_ context.Context, join api.CredentialRequest) (*api.Credentials, error) {
			if err := w.act("join"); err != nil {
				return nil, err
			}
			m := &api.Credentials{Secrets: map[string][]byte{diskKey: bytes.Repeat([]byte{7}, 32)},
				Authorities: map[string]string{"site": w.signer.RootPEM()}}
			m.Secrets[userServices] = []byte(keyOf([]byte("seed"), userServices))
			if request := join.Requests[certGateway]; request != "" {
				chain, err := w.signer.Service(request, "one", []net.IP{net.IPv4(10, 77, 0, 2)}, time.Now())
				if err != nil {
					return nil, err
				}
				m.Certificates = map[string]string{certGateway: chain}
			}
			for name, key := range someKeys() {
				m.Secrets[name] = []byte(key)
			}
			return m, nil
		},
	})
}

// placedOn returns the placement of a site whose roles are all on one host.
func placedOn(host string) func() *api.Placement {
	p := api.FirstPlacement(host, "one", []string{"https://10.77.0.2:7443"})
	p.Founder, p.Revision = host, 1
	return func() *api.Placement { return p }
}

// ensure has the daemon look once.
func (w *world) ensure(h *Agent, c *spec.Config) error {
	agent := &component.Agent{Components: []component.Component{h}, Image: []string{name}, Now: time.Now,
		Log: slog.New(slog.DiscardHandler)}
	return agent.Ensure(w.t.Context(), h, c)
}

func withDisks(disks ...spec.CephDisk) *spec.Config {
	return &spec.Config{Shared: spec.Shared{Components: spec.Components{Ceph: &spec.Ceph{Disks: disks}}}}
}

func three() *spec.Config {
	return withDisks(spec.CephDisk{Path: "/dev/a"}, spec.CephDisk{Path: "/dev/b"}, spec.CephDisk{Path: "/dev/c"})
}

// all asks for everything on three disks.
func all() *spec.Config {
	c := three()
	c.Ceph.Files, c.Ceph.Objects, c.Kubernetes = true, true, &spec.Kubernetes{}
	return c
}

// whole demands what all asks for.
func (w *world) whole() error {
	if len(w.osds) != 3 || len(w.pools) != 11 || !w.files || !w.shared || !w.objects["ACCESS"] {
		return fmt.Errorf("OSDs %v, pools %v, file system %v, volumes in it %v, users of the gateway %v", w.osds,
			w.pools, w.files, w.shared, w.objects)
	}
	return nil
}

// TestServices brings up the file system and the gateway, after a crash before each thing that is done, and drops them
// when nobody asks for them any more.
func TestServices(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		if err := errors.Join(w.ensure(h, all()), w.whole()); err != nil {
			t.Fatal(err)
		}
		done := len(w.acts)
		if err := w.ensure(h, all()); err != nil || len(w.acts) != done {
			t.Errorf("at the second look: %v, %v", err, w.acts[done:])
		}
		pools := slices.IndexFunc(w.acts,
			func(act string) bool { return strings.HasSuffix(act, "enable default.rgw.buckets.data rgw") })
		for n := pools; n < done; n++ { // TestCrash dies before
			w := newWorld(t)
			w.left = n
			if err := w.ensure(w.host(), all()); err == nil {
				t.Errorf("died before act %d of %d without a word", n, done)
			}
			w.left = -1
			if err := errors.Join(w.ensure(w.host(), all()), w.whole()); err != nil {
				t.Fatalf("died before act %d of %v, then: %v", n, w.acts, err)
			}
		}
		if err := w.ensure(h, three()); err != nil {
			t.Fatal(err)
		}
		if w.units["ceph-mds@one.service"] != "" || w.units["ceph-radosgw@one.service"] != "" ||
			w.units["ceph-mon@one.service"] == "" {
			t.Errorf("left: %v", w.units)
		}
	})
}

// TestBringUp brings Ceph up from nothing, finds nothing to do, and comes back after a restart of the machine.
func TestBringUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		if err := w.ensure(h, three()); err != nil {
			t.Fatal(err)
		}
		if len(w.osds) != 3 || len(w.pools) != 1 || !strings.Contains(w.users, "profile rbd pool=volumes") {
			t.Errorf("OSDs %v, pools %v, rights %q", w.osds, w.pools, w.users)
		}
		done := len(w.acts)
		if err := w.ensure(h, three()); err != nil || len(w.acts) != done {
			t.Errorf("at the second look: %v, %v", err, w.acts[done:])
		}
		w.restart()
		if err := w.ensure(w.host(), three()); err != nil {
			t.Fatal(err)
		}
		want := []string{"ceph config set mgr mgr/prometheus/one/server_addr 10.77.0.2 --force",
			"start ceph-mgr@one.service", "start ceph-mon@one.service", "start ceph-osd@0.service",
			"start ceph-osd@1.service", "start ceph-osd@2.service"}
		got := slices.Sorted(slices.Values(w.acts[done:]))
		if !slices.Equal(got, want) {
			t.Errorf("after a restart %v", got)
		}
	})
}

// TestCrash kills the daemon before each thing that it does, and has a new one go on.
func TestCrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for n := 0; ; n++ {
			w := newWorld(t)
			w.disks["/dev/b"] = append([]byte("XFSB"), make([]byte, 8<<20)...)
			c := three()
			c.Ceph.Disks[1].Wipe, c.Ceph.Disks[2].Encrypt = true, true
			w.left = n
			err := w.ensure(w.host(), c)
			if err == nil {
				if n < 12 {
					t.Errorf("done after %d acts: %v", n, w.acts)
				}
				return
			}
			w.left = -1
			if secret := w.disks["/dev/c"]; blank(secret[:4]) && !blank(secret) {
				copy(secret[1<<20:], "random bytes, as cryptsetup begins with") // and then the power went
			}
			if err := w.ensure(w.host(), c); err != nil {
				t.Fatalf("died before act %d of %v, then: %v", n, w.acts, err)
			}
			if w.checkMarkedOut(); len(w.osds) != 3 || len(w.pools) != 1 {
				t.Errorf("died before act %d: OSDs %v, pools %v", n, w.osds, w.pools)
			}
		}
	})
}

// TestLeave stops everything and keeps disks, notes and keys; and comes back to them.
func TestLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		if err := w.ensure(h, three()); err != nil {
			t.Fatal(err)
		}
		before := slices.Clone(w.disks["/dev/a"])
		if err := w.ensure(h, &spec.Config{}); err != nil {
			t.Fatal(err)
		}
		if len(w.units) > 0 || !bytes.Equal(before, w.disks["/dev/a"]) {
			t.Errorf("still there: %v", w.units)
		}
		if left, err := filepath.Glob(filepath.Join(w.root, confDir, "*")); err != nil || len(left) > 0 {
			t.Errorf("left %v, %v", left, err)
		}
		if err := w.ensure(h, three()); err != nil || len(w.osds) != 3 {
			t.Errorf("back: %v, OSDs %v", err, w.osds)
		}
	})
}

// TestSecrets are in no unit, setting that all may read, or argument.
func TestSecrets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		if err := w.ensure(w.host(), all()); err != nil {
			t.Fatal(err)
		}
		err := filepath.WalkDir(w.root, func(path string, d os.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			text, err := os.ReadFile(path)
			info, statErr := d.Info()
			if err == nil && bytes.Contains(text, []byte("key = ")) && info.Mode().Perm() != 0o600 {
				t.Errorf("%s has mode %s", path, info.Mode())
			}
			return errors.Join(err, statErr)
		})
		if err != nil {
			t.Fatal(err)
		}
		for _, act := range w.acts {
			if strings.Contains(act, "AQ") {
				t.Errorf("said %q", act)
			}
		}
	})
}

// TestCopies changes how many copies the document wants, of more pools than one. A pool of people's that keeps no
// copies stays as it is.
func TestCopies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		h := w.host()
		c := three()
		c.Ceph.Pools = strings.Split("abcdefghijklmnopqrstuvwxyz", "")
		for _, copies := range []int{3, 1, 3, 2} {
			c.Ceph.Copies = copies
			if err := w.ensure(h, c); err != nil {
				t.Errorf("%d copies: %v", copies, err)
			}
			if copies == 1 {
				w.pools = append(w.pools, pool{Name: "archive", Type: erasure, Size: 6, MinSize: 5})
			}
		}
	})
}

// TestDeadDisk has a host that lost a disk serve as long as the cluster does, the controller and any other.
func TestDeadDisk(t *testing.T) {
	for _, test := range []struct {
		name    string
		control bool
		groups  string
		serves  bool
	}{
		{"controller", true, "active+undersized+degraded", true},
		{"controller without data", true, "undersized+degraded+peered", false},
		{"worker", false, "active+undersized+degraded", true},
		{"worker without data", false, "undersized+degraded+peered", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				if err := w.ensure(w.host(), three()); err != nil {
					t.Fatal(err)
				}
				h := w.host()
				if !test.control {
					h.Placement = placedOn("id-two")
				}
				delete(w.disks, "/dev/c")
				w.groups = test.groups
				agent := &component.Agent{Image: []string{name}, Now: time.Now, Log: slog.New(slog.DiscardHandler)}
				if err := agent.Ensure(t.Context(), h, three()); err == nil ||
					!strings.Contains(err.Error(), "/dev/c") {
					t.Errorf("got %v", err)
				}
				if got := agent.Serves(name); got != test.serves {
					t.Errorf("serves: %v", got)
				}
			})
		})
	}
}

// keyFiles returns the directory with the host's keys and records.
func (w *world) keyFiles() component.Files {
	dir, err := durable.Open(filepath.Join(w.root, keyDir), 0o600)
	if err != nil {
		w.t.Fatal(err)
	}
	return dir
}

// records returns the store of the host's OSD records.
func (w *world) records() *recordStore { return &recordStore{Files: w.keyFiles()} }

func (w *world) signatures(path string) ([]string, error) {
	if !bytes.HasPrefix(w.disks[path], []byte("XFSB")) {
		return nil, nil
	}
	return []string{"XFS"}, nil
}

// inspectDisk returns the contents of a disk.
func (w *world) inspectDisk(path string) (*contents, error) {
	return (&inspector{Open: w.open, Signatures: w.signatures}).inspectDisk(path)
}

// runCheck runs the health check of an agent that has a source.
func (w *world) runCheck(h *Agent, source string, c *spec.Config, f *component.Faults) {
	checks := h.Checks()
	i := slices.IndexFunc(checks, func(check component.Check) bool { return check.Source == source })
	if err := checks[i].Find(w.t.Context(), c, f); err != nil {
		w.t.Fatal(err)
	}
}
