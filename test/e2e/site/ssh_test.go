package site

import (
	"context"
	"crypto/ed25519"
	"fmt"
	"net"
	"strings"

	"golang.org/x/crypto/ssh"

	"roost/appliance/spec"
	"roost/test/e2e"
)

// allowLogin puts a new SSH key into the site's configuration.
func (s *site) allowLogin(ctx context.Context) error {
	_, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		return err
	}
	if s.login, err = ssh.NewSignerFromKey(key); err != nil {
		return err
	}
	line := strings.TrimSpace(string(ssh.MarshalAuthorizedKey(s.login.PublicKey())))
	return s.ChangeSite(ctx, func(c *spec.SiteConfig) { c.AuthorizedKeys = []string{line} })
}

// shell runs commands on a host by SSH. It needs no site once it is open.
type shell struct{ *ssh.Client }

// logIn opens a shell on a host that was installed after allowLogin.
func (s *site) logIn(ctx context.Context, user, host string) (shell, error) {
	h, err := s.AwaitHost(ctx, host, e2e.Serving)
	if err != nil {
		return shell{}, err
	}
	return s.logInAt(ctx, user, h.Addresses[0])
}

func (s *site) logInAt(ctx context.Context, user, host string) (shell, error) {
	conn, err := s.Dial(ctx, "tcp", net.JoinHostPort(host, "22"))
	if err != nil {
		return shell{}, err
	}
	c, channels, requests, err := ssh.NewClientConn(conn, host, &ssh.ClientConfig{
		User: user, Auth: []ssh.AuthMethod{ssh.PublicKeys(s.login)},
		HostKeyCallback: ssh.InsecureIgnoreHostKey(), // nobody else is in the lab's network
	})
	if err != nil {
		return shell{}, fmt.Errorf("cannot log in to %s: %w", host, err)
	}
	return shell{ssh.NewClient(c, channels, requests)}, nil
}

func (s shell) run(ctx context.Context, script string) error {
	defer context.AfterFunc(ctx, func() { s.Close() })()
	session, err := s.NewSession()
	if err != nil {
		return err
	}
	defer session.Close()
	if out, err := session.CombinedOutput("set -e\n" + script); err != nil {
		return fmt.Errorf("%s: %w: %s", script, err, out)
	}
	return nil
}

// step returns a function that runs a script.
func (s shell) step(script string) func(context.Context) error {
	return func(ctx context.Context) error { return s.run(ctx, script) }
}
