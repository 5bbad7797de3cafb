package site

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/client"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/session/sessiontest"
	"roost/appliance/component/openstack/vm"
	"roost/appliance/server"
	"roost/appliance/spec"
	"roost/appliance/store"
	"roost/appliance/trust"
	"roost/images"
)

const (
	tillID    = "11111111-0000-0000-0000-000000000000"
	payrollID = "22222222-0000-0000-0000-000000000000"
	laterID   = "33333333-0000-0000-0000-000000000000"
)

// nova is a fake of the compute API with running VMs, whose screens echo. The scenario openstack/vms has the real one.
type nova struct {
	mu    sync.Mutex        // guards names
	names map[string]string // names of the VMs, by UUID
}

func (n *nova) set(names map[string]string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.names = names
}

func (n *nova) servers() (list []map[string]any) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for id, name := range n.names {
		list = append(list, map[string]any{
			"id": id, "name": name, "tenant_id": "p", "OS-EXT-SRV-ATTR:host": "hypervisor-7",
			"OS-EXT-STS:vm_state": "active", "image": map[string]any{},
		})
	}
	return list
}

func (n *nova) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/screen" {
		if conn, err := websocket.Accept(w, r, nil); err == nil {
			defer conn.CloseNow()
			screen := websocket.NetConn(r.Context(), conn, websocket.MessageBinary)
			io.Copy(screen, screen)
		}
		return
	}
	servers := n.servers()
	response := map[string]any{
		"servers": servers, "output": "login:",
		"remote_console": map[string]any{"url": "http://" + r.Host + "/?path=screen"},
	}
	if _, rest, found := strings.Cut(r.URL.Path, "/servers/"); found && rest != "detail" {
		i := slices.IndexFunc(servers, func(s map[string]any) bool { return strings.HasPrefix(rest, s["id"].(string)) })
		if i < 0 {
			http.NotFound(w, r)
			return
		}
		response["server"] = servers[i]
	}
	w.Header().Set("Content-Type", "application/json")
	json.NewEncoder(w).Encode(response)
}

// shop is the store, the API and the console of a site with the VMs till and payroll. The verbs run as its admin.
type shop struct {
	*member
	store   *store.Store
	trust   *trust.Manager
	server  *server.Server
	nova    *nova
	url     string
	began   time.Time
	skipped atomic.Int64 // nanoseconds by which its clock is ahead
}

func (s *shop) now() time.Time { return time.Now().Add(time.Duration(s.skipped.Load())) }

// inDays returns the date n days after the start of the test.
func (s *shop) inDays(n int) string { return s.began.AddDate(0, 0, n).Format(time.DateOnly) }

func (s *shop) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *shop) update(change func(*store.Tx)) {
	s.t.Helper()
	_, err := s.store.Update(s.ctx, func(tx *store.Tx) error { change(tx); return nil })
	s.must(err)
}

// newShop starts a site. Without an authority, it gets a new root.
func newShop(t *testing.T, authority *trust.Authority) *shop {
	s := &shop{member: &member{refusing: &refusing{lab: &lab{t: t, dir: t.TempDir()}, ctx: t.Context()}}}
	s.began = time.Now()
	key, err := certificate.NewKey()
	s.must(err)
	if authority == nil {
		authority, err = trust.NewRoot("shop", key, time.Now())
		s.must(err)
	}
	s.store, err = store.Open(s.ctx, store.Config{Dir: t.TempDir(), Name: "c", Now: s.now})
	s.must(err)
	t.Cleanup(s.store.Close)
	s.trust = trust.New(s.store, authority)
	s.nova = &nova{names: map[string]string{tillID: "till", payrollID: "payroll"}}
	cloud := httptest.NewServer(s.nova)
	t.Cleanup(cloud.Close)
	vms := vm.New(vm.Config{
		Store: s.store, Pause: time.Millisecond,
		SignIn: func(context.Context, string) (*session.Session, error) { return sessiontest.At(cloud.URL, "p"), nil },
	})
	s.server = server.New(server.Config{
		Store: s.store, Authority: authority, Trust: s.trust, Routes: server.VMRoutes(vms, nil), Now: s.now,
	})
	s.addRecords()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	s.must(err)
	s.url = "https://" + listener.Addr().String()
	var running sync.WaitGroup
	running.Go(func() { vms.Run(s.ctx) })
	running.Go(func() { s.server.Serve(s.ctx, listener) })
	t.Cleanup(running.Wait)
	s.saveAdmin(authority)
	return s
}

func (s *shop) addRecords() {
	s.update(func(tx *store.Tx) {
		config := &spec.Config{}
		config.OpenStack = &spec.OpenStack{}
		store.Configs().PutAs(tx, "c1", config)
		store.Placements().Put(tx, &api.Placement{OpenStack: api.Instances{{Host: "c1"}}})
		store.Sites().Put(tx, &api.Site{Schema: 1, Name: "shop", Operators: map[images.Digest]string{}})
	})
}

// saveAdmin adds the admin ann, and writes the context that the verbs use by default.
func (s *shop) saveAdmin(authority *trust.Authority) {
	key, err := certificate.NewKey()
	s.must(err)
	want := &api.Operator{Name: "ann", Role: "admin", Key: trust.ShowKey(&key.PublicKey)}
	added, err := s.trust.SetOperator(s.ctx, store.Actor{Name: "root"}, trust.Fingerprint(key.Public()), want)
	s.must(err)
	text, err := trust.EncodeKey(key)
	s.must(err)
	own := client.Context{
		Site: "shop", URL: s.url, Root: authority.RootPEM(), Certificate: added.Certificate, Key: string(text),
	}
	s.must(own.Save(filepath.Join(s.dir, "context.json")))
}

// connect returns a client with the context file of an operator.
func (s *shop) connect(name string) *client.Client {
	own, _, err := client.Load(filepath.Join(s.dir, name+".json"))
	s.must(err)
	site, err := own.Client()
	s.must(err)
	s.t.Cleanup(site.Close)
	return site
}

// openScreen returns a connection to the screen of a VM, which has echoed.
func (s *shop) openScreen(site *client.Client, name string) *websocket.Conn {
	s.t.Helper()
	options := &websocket.DialOptions{HTTPClient: &http.Client{Transport: site.Transport()}}
	conn, _, err := websocket.Dial(s.ctx, site.URL()+"/v1/vms/"+name+"/screen", options)
	s.must(err)
	s.t.Cleanup(func() { conn.CloseNow() })
	s.must(s.echo(conn))
	return conn
}

func (s *shop) echo(screen *websocket.Conn) error {
	if err := screen.Write(s.ctx, websocket.MessageBinary, []byte("x")); err != nil {
		return err
	}
	_, _, err := screen.Read(s.ctx)
	return err
}

// awaitClosed waits until the site has closed a screen.
func (s *shop) awaitClosed(screen *websocket.Conn) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.ctx, stepLimit)
	defer cancel()
	if _, _, err := screen.Read(ctx); err == nil || ctx.Err() != nil {
		s.t.Fatalf("the screen remains open: %v", err)
	}
}

// hides fails if a text has one of the words.
func (s *shop) hides(text string, words ...string) {
	s.t.Helper()
	for _, word := range words {
		if strings.Contains(text, word) {
			s.t.Errorf("%q appears in:\n%s", word, text)
		}
	}
}
