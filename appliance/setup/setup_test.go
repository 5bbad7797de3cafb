package setup_test

import (
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/appliance/fleet/link"
	"roost/appliance/setup"
	"roost/appliance/setup/setuptest"
	"roost/appliance/spec"
	"roost/appliance/trust"
	"roost/images"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if (err == nil) != (text == "") || !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got %v, want %q", err, text)
	}
}

type site struct {
	file *trust.SiteFile
	key  *ecdsa.PrivateKey
}

func newSite(name string) site {
	file := &trust.SiteFile{
		Name: name, Controller: "https://10.77.0.10:7443", First: trust.Selector{Address: "10.77.0.10/24"},
		Config: spec.Config{Schema: 1, Hostname: "controller-0"},
	}
	key := must(trust.ParseKey(must(trust.NewSite(file, "ann", time.Now())).RootKey))
	return site{must(trust.ParseSite(must(file.Encode()))), key}
}

func (s site) request(m *setup.Machine) *setup.Request {
	root := must(trust.OpenAuthority([]byte(s.file.Root), s.key))
	return &setup.Request{Grant: must(m.Sign(must(m.Assign(must(m.Bind(s.file, "")))), root))}
}

func dial(t *testing.T, server *setup.Server, key *ecdsa.PrivateKey) *setup.Client {
	listener := link.NewListener("test")
	var serving sync.WaitGroup
	serving.Go(func() { server.Serve(t.Context(), listener) })
	t.Cleanup(serving.Wait)
	connect := func(ctx context.Context) (net.Conn, error) { return listener.Dial(ctx, "", "") }
	return must(setup.Dial(t.Context(), connect, key))
}

func TestMediumOfSite(t *testing.T) {
	ctx := t.Context()
	own := newSite("own")
	other := newSite("other")
	server, _ := setuptest.Server(t, setup.SettingsOf(own.file))
	_, err := dial(t, server, other.key).Machine(ctx)
	wantError(t, err, "another site, named own")
	c := dial(t, server, own.key)
	m := must(c.Machine(ctx))
	wantError(t, c.Install(ctx, other.request(m)), "another site")
	wantError(t, c.Install(ctx, &setup.Request{}), "incomplete")
	request := own.request(m)
	wantError(t, c.Install(ctx, request), "")
	a := (<-server.Jobs()).Assignment
	got := fmt.Sprint(a.Disk, a.Config.Interfaces[0].Addresses, a.Config.Interfaces[0].Gateway, a.Config.DNS,
		a.Config.Interfaces[0].MAC)
	if got != "/dev/sda[10.77.0.10/24]10.77.0.1[10.77.0.53]52:54:00:00:00:22" || server.Withdraw() {
		t.Errorf("got %s, or the machine may restart during its installation", got)
	}
	wantError(t, c.Install(ctx, request), "being installed")
	server.SetStatus(setup.Failed, "")
	wantError(t, c.Install(ctx, request), "not this machine's") // its CA is retired by the next grant
	request = own.request(must(c.Machine(ctx)))
	server.Withdraw()
	wantError(t, c.Install(ctx, request), "about to restart")
}

func TestPublishedMedium(t *testing.T) {
	own := newSite("own")
	server, key := setuptest.Server(t, must(setup.ParseSettings(nil)), images.DigestOf([]byte("another root")))
	c := dial(t, server, own.key)
	for _, c.Code = range []string{"", setup.Code(own.key)} {
		if _, err := c.Machine(t.Context()); !errors.Is(err, setup.ErrCode) {
			t.Errorf("with the code %q: %v", c.Code, err)
		}
	}
	c.Code = strings.NewReplacer("-", " ", "0", "o", "1", "l").Replace(strings.ToLower(setup.Code(key)))
	wantError(t, c.Install(t.Context(), own.request(must(c.Machine(t.Context())))), "does not trust its root")
}

// TestAssign checks for random machines that data is erased only with approval, and a named disk is the one used.
func TestAssign(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	own := newSite("own")
	accepted := 0
	for range 500 {
		m := setuptest.Machine()
		m.Contents = map[string][]string{}
		m.Enrollment.Inventory.Disks = nil
		for n := range random.IntN(4) {
			d := api.Disk{Path: fmt.Sprint("/dev/nvme", n), Size: random.Int64N(60) << 30}
			m.Enrollment.Inventory.Disks = append(m.Enrollment.Inventory.Disks, d)
			m.Contents[d.Path] = []string{"ZFS"}[:random.IntN(2)]
		}
		file := must(m.Bind(own.file, ""))
		file.First.Wipe = random.IntN(2) == 0
		file.First.Disk = []string{"", "/dev/nvme1"}[random.IntN(2)]
		a, err := m.Assign(file)
		if err != nil {
			continue
		}
		accepted++
		if a.Wipe != file.First.Wipe || len(m.Contents[a.Disk]) > 0 && !a.Wipe ||
			!strings.HasPrefix(a.Disk, file.First.Disk) || m.Disk(a.Disk).Size < m.Needs.Disk {
			t.Fatalf("%+v selects %s of %+v", file.First, a.Disk, m)
		}
	}
	if accepted < 100 {
		t.Errorf("only %d machines were accepted", accepted)
	}
}

func TestBind(t *testing.T) {
	m := setuptest.Machine()
	file := newSite("own").file
	file.First.Personality = "all-in-one"
	file.Config.OpenStack = spec.NewOpenStack()
	if i := must(m.Bind(file, "eno1")).Config.Interfaces[0]; i.MAC != "52:54:00:00:00:11" ||
		i.Bridge != spec.LANBridge {
		t.Errorf("got %+v", i)
	}
	wantError(t, m.CheckComponents(&file.Config), "the site needs openstack")
	_, err := m.Bind(file, "eno3")
	wantError(t, err, "no NIC")
	if m.InOtherSubnet(setup.SettingsOf(file).Address) || !m.InOtherSubnet(netip.MustParsePrefix("10.77.9.50/24")) {
		t.Error("the wrong address counts as a mistake")
	}
	file.First.Serial = "CZ2"
	_, err = m.Bind(file, "")
	wantError(t, err, "serial number")
}

// TestFingerprint pins the words of a key, because old media and new clients must agree on them.
func TestFingerprint(t *testing.T) {
	const want = "urgent bottle waffle volleyball syllable walrus popcorn llama"
	typed := must(setup.ParseFingerprint(strings.ToUpper(strings.ReplaceAll(setup.Fingerprint("key"), " ", ", "))))
	if typed != want {
		t.Errorf("got %q", typed)
	}
	for n := range 2000 {
		words := setup.Fingerprint(fmt.Sprint(n))
		if got := must(setup.ParseFingerprint(strings.ReplaceAll(words, " ", "e "))); got != words {
			t.Fatalf("%q is read as %q", words, got)
		}
	}
}

func FuzzParseSettings(f *testing.F) {
	f.Add(must(json.Marshal(setup.SettingsOf(newSite("own").file))))
	f.Add([]byte(`{"schema":1,"config":{"authorizedKeys":["x"],"network":{"ethernets":{"a":{}}}},"charter":{}}`))
	f.Add([]byte(`{"schema":1,"config":{"authorizedKeys":["x"]}}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		s, err := setup.ParseSettings(text)
		if err == nil && (len(s.Config.AuthorizedKeys) > 0 || len(s.Controllers) > 0 && s.Pin() == "") {
			t.Errorf("got %+v", s)
		}
	})
}
