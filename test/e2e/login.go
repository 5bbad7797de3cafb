package e2e

import (
	"context"
	"crypto/ed25519"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"roost/appliance/api"
	"roost/appliance/lab"
	"roost/appliance/spec"
)

// AllowLogin adds [Site.LoginKey] to the site's configuration. It is valid for admin, and also for root in a recipe
// that includes testdata/root-login.yaml.
func (s *Site) AllowLogin(ctx context.Context) error {
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.AuthorizedKeys = []string{s.AuthorizedKey()} })
}

// AuthorizedKey returns [Site.LoginKey] as a line of authorized_keys.
func (s *Site) AuthorizedKey() string {
	return strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.LoginKey().PublicKey())))
}

// loginFile is the SSH key in the work directory, where a person finds it while the lab is held.
const loginFile = "id_ed25519"

// LoginKey returns the scenario's SSH key, and creates it on first use.
func (s *Site) LoginKey() ssh.Signer {
	text, err := os.ReadFile(s.Path(loginFile))
	if err != nil {
		_, key, _ := ed25519.GenerateKey(nil)      // the system's random source does not fail
		block, _ := ssh.MarshalPrivateKey(key, "") // it supports this type
		text = pem.EncodeToMemory(block)
		err = os.WriteFile(s.Path(loginFile), text, 0o600)
	}
	signer, parseErr := ssh.ParsePrivateKey(text)
	if err := errors.Join(err, parseErr); err != nil {
		s.T.Fatal(err)
	}
	return signer
}

// SSH connects to an address in the lab's network with [Site.LoginKey].
func (s *Site) SSH(ctx context.Context, user, address string) (*ssh.Client, error) {
	conn, err := s.Dial(ctx, "tcp", net.JoinHostPort(address, "22"))
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	c, channels, requests, err := ssh.NewClientConn(conn, address, &ssh.ClientConfig{
		User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(s.LoginKey())},
		HostKeyCallback: ssh.InsecureIgnoreHostKey(), // the lab's network is private
	})
	if err != nil {
		return nil, fmt.Errorf("cannot log in to %s: %w", address, err)
	}
	return ssh.NewClient(c, channels, requests), nil
}

// logins keeps root's connection to each VM open, because an emulated login takes many seconds.
type logins struct {
	mu      sync.Mutex // guards clients
	clients map[string]*ssh.Client
}

func (l *logins) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, client := range l.clients {
		client.Close()
	}
}

func (s *Site) execInVM(ctx context.Context, m *lab.Machine, script string, stderr io.Writer) ([]byte, error) {
	client, err := s.rootClient(ctx, m)
	if err != nil {
		return nil, err
	}
	defer context.AfterFunc(ctx, func() { client.Close() })()
	session, err := client.NewSession()
	if err != nil {
		return nil, err
	}
	defer session.Close()
	session.Stderr = stderr
	return session.Output("set -e\n" + script)
}

// rootClient returns the connection to a VM, and replaces one that a restart has ended.
func (s *Site) rootClient(ctx context.Context, m *lab.Machine) (*ssh.Client, error) {
	if _, err := os.Stat(s.Path(loginFile)); err != nil || !m.Running() {
		return nil, errors.New("the VM is off, or the scenario has not allowed logins")
	}
	s.logins.mu.Lock()
	defer s.logins.mu.Unlock()
	if client := s.logins.clients[m.Name]; client != nil && alive(ctx, client) {
		return client, nil
	}
	var hosts []api.Host
	if err := s.Query(ctx, &hosts, "host", "list"); err != nil {
		return nil, err
	}
	i := slices.IndexFunc(hosts, func(h api.Host) bool { return slices.Contains(h.MACs, m.MAC()) })
	if i < 0 || len(hosts[i].Addresses) == 0 {
		return nil, errors.New("the site has no address of the VM")
	}
	client, err := s.SSH(ctx, "root", hosts[i].Addresses[0])
	if s.logins.clients == nil {
		s.logins.clients = map[string]*ssh.Client{}
	}
	if err == nil {
		s.logins.clients[m.Name] = client
	}
	return client, err
}

// alive probes a connection. The firewall of a restarted host may drop its packets without a reset.
func alive(ctx context.Context, client *ssh.Client) bool {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()
	defer context.AfterFunc(ctx, func() { client.Close() })()
	_, _, err := client.SendRequest("keepalive@openssh.com", true, nil)
	return err == nil
}
