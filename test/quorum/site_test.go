package quorum

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"roost/appliance/api"
	"roost/appliance/api/certificate"
	"roost/appliance/store"
)

const (
	voters = 3
	room   = 640 << 20 // bytes on the disk of each; the engine takes 64 MB at a time
)

// host is one of the site: a disk, a network and a process that is started again whenever it ends.
type host struct {
	errand
	net  netns.NsHandle
	disk string
	room int64 // of the disk, in bytes
	log  string

	power *gate // shut: the process stays away once it has ended

	mu      sync.Mutex
	process *os.Process // nil: none
	starts  int
}

// site is three hosts and the wires between them.
type site struct {
	hosts [voters]*host
	wires [voters][voters]*wire // from one to another
}

// newSite founds a store of three voters, the last of which may be a witness, and starts their hosts. All ends with
// ctx. The options change each host first.
func newSite(ctx context.Context, t *testing.T, witness bool, options ...func(*host)) *site {
	t.Helper()
	needRoot(t)
	s := &site{}
	block := fmt.Sprintf("127.%d.%d.", 1+rand.IntN(250), rand.IntN(250))
	votes := newVotes(t)
	dir := t.TempDir()
	for i := range s.hosts {
		name := string(rune('a' + i))
		h := &host{disk: filepath.Join(dir, name), log: filepath.Join(t.ArtifactDir(), name+".log"), power: newGate()}
		h.errand = errand{
			Name: name, Dir: filepath.Join(h.disk, "store"), URL: fmt.Sprintf("https://%s%d:7444", block, i+1),
			Votes: votes, Socket: filepath.Join(dir, name+".sock"), Notes: filepath.Join(dir, name+".notes"),
			Witness: witness && i == voters-1,
		}
		h.room = room
		for _, change := range options {
			change(h)
		}
		mount(t, h.disk, h.room)
		h.net = newNamespace(t)
		s.hosts[i] = h
	}
	s.found(t)
	for i := range s.hosts {
		for j := range s.hosts {
			s.wires[i][j] = &wire{gate: newGate()}
		}
	}
	for i, from := range s.hosts {
		for j, to := range s.hosts {
			if i != j {
				connect(ctx, t, from.net, to.net, strings.TrimPrefix(to.URL, "https://"), s.wires[i][j], s.wires[j][i])
			}
		}
	}
	var running sync.WaitGroup
	t.Cleanup(running.Wait) // before the disks go
	for _, h := range s.hosts {
		running.Go(func() {
			if err := s.keep(ctx, h); err != nil {
				t.Error(err)
			}
		})
	}
	return s
}

func needRoot(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("needs root, for network namespaces and small disks")
	}
}

func mount(t *testing.T, disk string, room int64) {
	t.Helper()
	err := os.Mkdir(disk, 0o700)
	if err == nil {
		err = unix.Mount("tmpfs", disk, "tmpfs", 0, fmt.Sprint("size=", room))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(disk, 0); err != nil {
			t.Error(err)
		}
	})
}

// newVotes makes the certificate with which members know each other, and returns its directory. It names no host, so
// one serves all.
func newVotes(t *testing.T) string {
	t.Helper()
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	issuer := certificate.Issuer{Key: key}
	root := &x509.Certificate{BasicConstraintsValid: true, IsCA: true, KeyUsage: x509.KeyUsageCertSign}
	issuer.Certificate, err = issuer.Sign(root, key.Public(), time.Now(), certificate.RootLifetime)
	if err != nil {
		t.Fatal(err)
	}
	own, request, err := certificate.NewRequest()
	if err != nil {
		t.Fatal(err)
	}
	public, err := certificate.RequestedKey(request)
	if err != nil {
		t.Fatal(err)
	}
	leaf, err := issuer.Sign(&x509.Certificate{DNSNames: []string{store.PeerName}}, public, time.Now(),
		certificate.LeafLifetime)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for file, text := range map[string]string{
		store.PeerAuthority:   certificate.Encode(issuer.Certificate),
		store.PeerCertificate: certificate.Encode(leaf),
		store.PeerKey:         string(own),
	} {
		if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// found makes the store in this process, before the hosts have theirs.
func (s *site) found(t *testing.T) {
	t.Helper()
	var open []*store.Store
	join := map[string]string{}
	for _, h := range s.hosts {
		config := h.config()
		if h.Witness {
			eventually(t, func() error { return open[0].EnableEncryption(t.Context(), readers()) })
		}
		if len(open) > 0 {
			config.Peer.Join = join
		}
		eventually(t, func() error {
			if len(open) > 0 {
				if _, err := open[0].AddLearner(t.Context(), h.Name, h.URL); err != nil {
					return err
				}
			}
			member, err := store.Open(t.Context(), config)
			if err != nil {
				return err
			}
			open = append(open, member)
			return nil
		})
		join[h.Name] = h.URL
	}
	for _, h := range s.hosts[1:] {
		eventually(t, func() error { return open[0].Promote(t.Context(), h.Name) })
	}
	eventually(t, func() error {
		_, err := open[0].Update(t.Context(), func(tx *store.Tx) error {
			for _, h := range s.hosts {
				record := api.Host{Schema: 1, ID: h.Name, Name: h.Name, Personality: "controller"}
				if h.Witness {
					record.Personality = "witness"
				}
				store.Hosts().Put(tx, &record)
				place := api.Member{Schema: 1, Host: h.Name, Name: h.Name, Peer: h.URL, Witness: h.Witness}
				if !h.Witness {
					place.URL = "https://" + h.Name
				}
				store.Votes().PutAs(tx, h.Name, &place)
			}
			return nil
		})
		return err
	})
	for _, member := range open {
		member.Close()
	}
}

// eventually tries again for as long as a busy computer may need.
func eventually(t *testing.T, f func() error) {
	t.Helper()
	err := f()
	for deadline := time.Now().Add(2 * time.Minute); err != nil && time.Now().Before(deadline); err = f() {
		rest(t.Context(), 100*time.Millisecond)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// keep starts the process of a host and starts it again when it has ended, as an init system does. One that has lost
// its data gets a new place before.
func (s *site) keep(ctx context.Context, h *host) error {
	log, err := os.Create(h.log)
	if err != nil {
		return err
	}
	defer log.Close()
	for h.power.pass(ctx) {
		h.mu.Lock()
		text, err := json.Marshal(h.errand)
		h.mu.Unlock()
		if err != nil {
			return err
		}
		c := exec.CommandContext(ctx, os.Args[0])
		c.Env = append(os.Environ(), memberVariable+"="+string(text))
		c.Stdout = log
		c.Stderr = log
		c.SysProcAttr = &unix.SysProcAttr{Pdeathsig: unix.SIGKILL}
		if err := within(h.net, c.Start); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		h.mu.Lock()
		h.process = c.Process
		h.starts++
		h.mu.Unlock()
		fmt.Fprintln(log, "ended:", c.Wait())
		h.mu.Lock()
		h.process = nil
		h.mu.Unlock()
		rest(ctx, 200*time.Millisecond)
		if c.ProcessState.ExitCode() == statusAway {
			others := s.place(ctx, h)
			h.mu.Lock()
			h.Join = others
			h.mu.Unlock()
		}
	}
	return nil
}

// place asks for a place until the active controller has one for the host, and returns the members that it joins.
func (s *site) place(ctx context.Context, h *host) map[string]string {
	own, err := url.Parse(h.URL)
	join := request{Do: "join", Key: h.Name, Schema: 1}
	if h.Witness {
		join.Schema = 2
	}
	for err == nil && h.power.pass(ctx) {
		join.Value = own.Hostname()
		for _, other := range s.hosts {
			if other == h {
				continue
			}
			if a, err := other.ask(join); err == nil && len(a.Join) > 0 {
				return a.Join
			}
		}
		rest(ctx, 500*time.Millisecond)
	}
	return nil
}

// signal does nothing to a host that has no process, and says so.
func (h *host) signal(s unix.Signal) (running bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.process != nil {
		_ = h.process.Signal(s) // it may just have ended
	}
	return h.process != nil
}

// ask sends a request to the process of a host. After an error nobody knows what came of it.
func (h *host) ask(r request) (a answer, err error) {
	c, err := net.DialTimeout("unix", h.Socket, patience)
	if err != nil {
		return answer{Refused: true}, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(2 * patience)); err != nil {
		return a, err
	}
	if err := json.NewEncoder(c).Encode(r); err != nil {
		return a, err
	}
	if err := json.NewDecoder(c).Decode(&a); err != nil {
		return a, err
	}
	if a.Error != "" {
		return a, errors.New(a.Error)
	}
	return a, nil
}

// at finds a host by the URL of its API.
func (s *site) at(url string) *host {
	for _, h := range s.hosts {
		if url == "https://"+h.Name {
			return h
		}
	}
	return nil
}

// healthy says what is not: all vote and answer, and know the same active controller, who takes changes.
func (s *site) healthy() error {
	var active *store.Active
	for _, h := range s.hosts {
		a, err := h.ask(request{Do: "members"})
		if err != nil {
			return fmt.Errorf("%s: %w", h.Name, err)
		}
		if len(a.Members) != voters || a.Active == nil || active != nil && *active != *a.Active {
			return fmt.Errorf("%s: members %+v, active %+v, want %+v", h.Name, a.Members, a.Active, active)
		}
		active = a.Active
		for _, m := range a.Members {
			if m.Learner || !m.Reachable || m.IsLeader != (m.Name == active.Host) {
				return fmt.Errorf("%s: member %+v, active is %s", h.Name, m, active.Host)
			}
		}
	}
	_, err := s.at(active.URL).ask(request{Do: "swap", Key: "end", Value: "healthy"})
	return err
}
