package hub_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/fleet/charter"
	"roost/appliance/fleet/link"
	"roost/appliance/setup"
	"roost/appliance/setup/setuptest"
	"roost/appliance/trust"
	"roost/images/disk/medium"
	"roost/images/disk/medium/mediumtest"
)

// planSite starts a hub with the planned site shop, and writes shop.iso and spare.iso.
func planSite(t *testing.T) *fixture {
	f := startHub(t, "")
	f.logIn()
	check(t, os.Rename(mediumtest.ISO(t, must(f.depot().Get(t.Context(), "edge:1.0"))), "edge.iso"))
	write(t, "fleet.key", string(must(trust.EncodeKey(f.Key))))
	write(t, "fleet/fleet.yaml", "ntp: [time.example]\nproxy: {url: 'http://p.example:1', username: u, password: hush}\n")
	f.roost("! site add shop --group shops", "--add-recovery-key")
	f.roost("hub charter --fleet-key fleet.key --add-recovery-key recovery.key --yes", "recovery key")
	f.roost("site add shop --group shops --config fleet", "added", "Group shops is new",
		"after the installation: proxy")
	f.roost("site medium hub:shop edge.iso shop.iso")
	f.roost("fleet medium edge.iso spare.iso")
	return f
}

// waitingMachine fails each installation that it accepts, so that the command returns.
type waitingMachine struct {
	*setup.Server
	record  api.WaitingMachine
	refusal error
	granted atomic.Pointer[api.Assignment]
}

// boot returns when the hub has responded to a machine with a medium.
func (f *fixture) boot(file string) *waitingMachine {
	image := must(os.ReadFile(file))
	settings := must(setup.ParseSettings(must(must(medium.Open(bytes.NewReader(image), int64(len(image)))).Settings())))
	m := &waitingMachine{}
	ctx := f.t.Context()
	reported := make(chan struct{})
	m.Server, _ = setuptest.Server(f.t, settings)
	var once sync.Once
	hub := &setup.HubLink{Server: m.Server, System: api.SystemInfo{Product: "<img>"}}
	hub.Report = func(record *api.WaitingMachine, err error) {
		once.Do(func() {
			m.refusal = err
			if err == nil {
				m.record = *record
			}
			close(reported)
		})
	}
	var running sync.WaitGroup
	f.t.Cleanup(running.Wait)
	running.Go(func() { hub.Run(ctx) })
	running.Go(func() {
		for ctx.Err() == nil {
			select {
			case job := <-m.Jobs():
				m.granted.Store(job.Assignment)
				m.SetStatus(setup.Failed, "simulated failure")
			case <-ctx.Done():
			}
		}
	})
	<-reported
	return m
}

func (m *waitingMachine) flag() string {
	return " --machine " + strings.ReplaceAll(m.Fingerprint(), " ", "-")
}

const install = "! site install hub:shop --yes"

func TestPlannedSite(t *testing.T) {
	f := planSite(t)
	write(t, "bad.csv", "name,address\ngood,\nbad,10.0.0.5\n")
	f.roost("! site add --csv bad.csv --group shops", "site bad", "prefix length")
	f.awaitSites("state=planned", 1)
	f.roost("fleet apply fleet --yes", "it is not installed")
	f.roost("! fleet confirm shop", "not installed")
	f.roost(install, "none has booted")
	f.roost("site medium hub:shop edge.iso next.iso", "revoked")
	lost := f.boot("shop.iso")
	f.roost(install, "there is a newer one")

	m := f.boot("next.iso")
	f.awaitSites("state=calling", 1)
	f.signIn(f.admin).open("GET", "/machines", 200, "&lt;img", m.Fingerprint(), "spent",
		"<code>roost site install hub:shop --machine WORDS</code>")
	f.roost("fleet machines -o wide", "roost site install hub:shop --machine WORDS")
	if list := must(listMachines(f, "mills")); list.Found != 0 {
		t.Errorf("a reader of another group sees %+v", list)
	}
	pull := m.HubClient(link.Route{})
	defer pull.Close()
	if err := pull.Do(t.Context(), "GET", "/v2/edge/tags/list", nil, nil); !api.Denied.In(err) {
		t.Errorf("a machine that no admin has called pulls: %v", err)
	}
	f.roost(install+" --disk /dev/sdb", "it holds NTFS")
	m.SetStatus(setup.Occupied, "")
	f.roost("! site install --all --yes", "may be a host of another site")
	m.SetStatus(setup.Waiting, "")
	f.roost("! site install --all --yes", "shop: simulated failure")
	check(t, pull.Do(t.Context(), "GET", "/v2/edge/tags/list", nil, nil))
	a := m.granted.Load()
	if admission := a.Fleet.Documents.Admission; a.Controllers[0] != "https://10.77.0.157:7443" ||
		len(a.Operators) > 0 ||
		len(a.Config.NTP) != 1 || bytes.Contains(admission.Document, []byte("hush")) ||
		!charter.Content[api.Admission](admission).Unconfirmed {
		t.Errorf("got %+v, with the admission %s", a, admission.Document)
	}
	for range 11 {
		f.ahead.Add(int64(time.Minute))
		m.renew(f)
	}
	if a := f.awaitAlarm("site-calling"); a.Next != "roost site install hub:shop" {
		t.Errorf("the alarm has the command %q", a.Next)
	}
	f.roost("fleet show shop", "The installation has begun", "roost site install hub:shop", "site-calling")
	if alarms := f.alarms("site-never-seen"); len(alarms) > 0 || lost.granted.Load() != nil {
		t.Errorf("got %+v, or the revoked medium has a grant", alarms)
	}

	second := f.boot("next.iso")
	f.roost(install+second.flag(), "simulated failure")
	first := must(certificate.ParseChain([]byte(a.Authority)))[0]
	if got := second.granted.Load().Retired; !second.record.Spent || len(got) != 1 ||
		got[0] != trust.Fingerprint(first.PublicKey) {
		t.Errorf("the second machine is listed as %+v, and retires %v", second.record, got)
	}
}

// TestNextSteps: the verbs and the pages name the command for each state in which a new site waits.
func TestNextSteps(t *testing.T) {
	f := planSite(t)
	f.admin = f.connect(f.Admin) // with the present charter
	f.Charter = f.admin.Fleet
	b := f.signIn(f.admin)
	expect := func(site, status, command string) {
		t.Helper()
		f.roost("fleet sites --select name="+site, command+"\n")
		f.roost("fleet show "+site, command+"\n")
		b.open("GET", "/sites/"+site, 200, "<code>"+command+"</code>")
		b.open("GET", "/sites?select=name%3D"+site, 200, status)
	}
	f.roost("site add kiosk --group shops")
	expect("kiosk", "needs a medium", "roost site medium hub:kiosk ISO kiosk.iso")
	expect("shop", "waits for its machine", "roost site install hub:shop --wait")
	b.open("GET", "/machines", 200, "planned sites")
	f.boot("shop.iso")
	expect("shop", "waits for its installation", "roost site install hub:shop")
	b.open("GET", "/machines", 200, "<code>roost site install hub:shop</code>")

	mill := f.site("mill", "mills")
	expect("mill", "has not reported", "roost site membership")
	admission := charter.Content[api.Admission](mill.Admission)
	admission.Unconfirmed = true
	must(f.admin.Admit(t.Context(), admission, admission.Version))
	mill.Start()
	f.awaitSites("state=unconfirmed,state=connected", 1)
	expect("mill", "unconfirmed", "roost fleet confirm mill")
	f.roost("fleet status", "state=unconfirmed")
	b.open("GET", "/", 200, "state%3Dunconfirmed")
	f.roost("fleet confirm mill")
	if text := f.roost("fleet sites --select name=mill"); strings.Contains(text, "NEXT") {
		t.Error("a confirmed site has a next step")
	}
}

// renew makes the machine repeat its request, as each call does.
func (m *waitingMachine) renew(f *fixture) {
	for range 2 { // the second call proves it
		must(setup.Dial(f.t.Context(), func(ctx context.Context) (net.Conn, error) {
			return f.admin.Call(ctx, "/v1/machines/"+m.record.Key+"/calls")
		}, f.Admin))
	}
}

func listMachines(f *fixture, group string) (out api.HubPage[api.WaitingMachine], err error) {
	f.admin = f.connect(f.Admin) // with the present charter
	err = f.person("bob", "reader", group).Do(f.t.Context(), "GET", "/v1/machines", nil, &out)
	return out, err
}

// TestCallsOfMachinesAreAudited once for each admin.
func TestCallsOfMachinesAreAudited(t *testing.T) {
	f := planSite(t)
	m := f.boot("spare.iso")
	f.admin = f.connect(f.Admin) // with the present charter
	bob := f.person("bob", "admin")
	m.renew(f)
	for range 2 {
		conn, err := bob.Call(t.Context(), "/v1/machines/"+m.record.Key+"/calls")
		check(t, err)
		conn.Close()
	}
	calls := map[string]int{}
	for _, r := range get[api.HubPage[api.Record]](f, "/v1/audit").Items {
		if r.Action == "call machine" {
			calls[r.Actor]++
		}
	}
	if len(calls) != 2 || calls["person/bob"] != 1 {
		t.Errorf("the audit log has the calls %v", calls)
	}
}

func TestSparesAreLimited(t *testing.T) {
	f := planSite(t)
	for range 32 {
		check(t, f.boot("spare.iso").refusal)
	}
	if err := f.boot("spare.iso").refusal; !api.Busy.In(err) {
		t.Errorf("got %v", err)
	}
	check(t, f.boot("shop.iso").refusal)
}

func TestRootKeys(t *testing.T) {
	f := planSite(t)
	const remove = "hub charter --fleet-key fleet.key --yes --remove-recovery-key recovery.key"
	f.roost("hub charter --fleet-key fleet.key --add-recovery-key next.key --yes", "reseal")
	f.roost("! "+remove, "no other opens")
	f.roost("! fleet root-key export shop shop --recovery-key next.key", "cannot decrypt")
	f.roost("fleet root-key reseal --recovery-key recovery.key", "again: 1")
	f.roost(remove)
	f.roost("fleet root-key reseal --recovery-key next.key", "again: 1")
	f.roost("! fleet root-key export shop shop --recovery-key recovery.key", "cannot decrypt")
	f.roost("fleet root-key export shop shop --recovery-key next.key")
	f.roost("! fleet root-key store shop next.key", "not that of site shop")
	f.roost("fleet root-key store shop shop/root.key")
	t.Setenv("ROOST_SITE", "hub:shop")
	f.roost("! site recover-quorum --recovery-key next.key", "cannot call site shop", "--controller URL")
	f.roost("! site recover-quorum --recovery-key recovery.key --controller x", "cannot decrypt")
	f.roost("! site recover-quorum --recovery-key next.key --controller x", "cannot use controller URL")
	a := charter.Content[api.Admission](get[api.FleetSite](f, "/v1/sites/shop").Documents.Admission)
	a.Plan = nil
	a.Version = must(f.connect(f.Admin).Admit(t.Context(), a, a.Version)).Version()
	f.roost("fleet apply fleet --yes", "no passwords before roost fleet confirm")
	a.Escrow = nil
	if _, err := f.connect(f.Admin).Admit(t.Context(), a, a.Version); !api.Conflict.In(err) {
		t.Errorf("the hub discards a root key: %v", err)
	}
	f.roost("fleet confirm shop")
	f.roost("! fleet apply fleet --yes", "password") // it tries now, but the site has not reported its sealing key
	f.roost("fleet remove shop --yes", "root-key export shop")
	f.roost("! site add shop --group shops", "roost fleet readmit shop")
	f.steal(map[string]any{"/v1/sites/shop": "/v1/sites/expired"})
	f.roost("fleet root-key export shop later --recovery-key next.key")
}

// steal puts a mock with the hub's key between the commands and the hub. forged maps a path to the response, or to the
// path that is requested instead.
func (f *fixture) steal(forged map[string]any) {
	cert := must(certificate.SelfSign(f.HubKey, "hub", "fleet", time.Now()))
	key := &tls.Certificate{Certificate: [][]byte{cert.Raw}, PrivateKey: f.HubKey}
	links := link.NewListener("mock")
	outer := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if conn, err := link.Accept(w, r, key, 0); err == nil {
			links.Offer(f.t.Context(), conn)
		}
	}))
	relay := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: link.Host})
	relay.Transport = f.admin.Transport()
	relay.FlushInterval = -1
	inner := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path, redirected := forged[r.URL.Path].(string); redirected {
			r.URL.Path = path
		} else if response := forged[r.URL.Path]; response != nil {
			json.NewEncoder(w).Encode(response)
			return
		}
		relay.ServeHTTP(w, r)
	})}
	go inner.Serve(links)
	f.t.Cleanup(func() { inner.Close(); outer.Close() })
	f.route.Dial = func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("tcp", outer.Listener.Addr().String())
	}
}

// TestStolenHubInstalls lets a mock hub swap the machine and the plan, and replay an admission.
func TestStolenHubInstalls(t *testing.T) {
	f := planSite(t)
	f.roost("site add mill --group mills")
	own := f.boot("shop.iso")
	other := f.boot("spare.iso")
	unspent := get[api.FleetSite](f, "/v1/sites/shop")
	listing := func(m *waitingMachine) any {
		entry := api.WaitingMachine{Key: m.record.Key, Site: "shop", Fingerprint: own.Fingerprint()}
		return api.HubPage[api.WaitingMachine]{Items: []api.WaitingMachine{entry}}
	}
	calls := func(m *waitingMachine) string { return "/v1/machines/" + m.record.Key + "/calls" }

	f.steal(map[string]any{"/v1/machines": listing(other)})
	f.roost(install, "has not booted the site's newest medium")
	f.roost(install+own.flag(), "none with this fingerprint")
	f.steal(map[string]any{calls(own): calls(other)})
	f.roost(install+own.flag(), "cannot trust the hub")
	f.steal(map[string]any{"/v1/sites/shop": "/v1/sites/mill"})
	f.roost(install, "its admission is for site mill")
	changed := get[api.FleetSite](f, "/v1/sites/shop")
	plan := &changed.Documents.Admission.Document
	*plan = bytes.Replace(*plan, []byte("time.example"), []byte("evil.example"), 1)
	f.steal(map[string]any{"/v1/sites/shop": changed})
	f.roost(install, "signature")
	direct := must(setup.Dial(t.Context(), func(ctx context.Context) (net.Conn, error) {
		return f.admin.Call(ctx, calls(own))
	}, f.HubKey))
	if _, err := direct.Machine(t.Context()); !api.Denied.In(err) || own.granted.Load() != nil {
		t.Errorf("the machine responds to the hub's key with %v, or has a grant", err)
	}

	f.steal(nil)
	f.roost(install, "simulated failure")
	thief := f.boot("shop.iso")
	f.steal(map[string]any{"/v1/sites/shop": unspent, "/v1/machines": listing(thief)})
	f.roost(install, "another machine has used")
	former := get[api.FleetSite](f, "/v1/sites/mill")
	f.steal(nil)
	f.roost("fleet remove mill --yes")
	f.roost("site add mill --group mills")
	f.steal(map[string]any{"/v1/sites/mill": former, "/v1/sites/shop": unspent})
	f.roost("! fleet confirm mill", "an earlier site of this name")
	recovery := must(os.ReadFile("recovery.key"))
	f.logIn() // another computer
	write(t, "recovery.key", string(recovery))
	f.roost(install+" --recovery-key recovery.key", "add --machine")
	if other.granted.Load() != nil || thief.granted.Load() != nil {
		t.Error("another machine has a grant")
	}
}
