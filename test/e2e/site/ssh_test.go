package site

import (
	"context"
	"fmt"

	"golang.org/x/crypto/ssh"

	"roost/test/e2e"
)

// shell runs commands on a host by SSH. It needs no site once it is open.
type shell struct{ *ssh.Client }

// logIn opens a shell on a host that was installed after AllowLogin.
func (s *site) logIn(ctx context.Context, user, host string) (shell, error) {
	h, err := s.AwaitHost(ctx, host, e2e.Serving)
	if err != nil {
		return shell{}, err
	}
	return s.logInAt(ctx, user, h.Addresses[0])
}

func (s *site) logInAt(ctx context.Context, user, host string) (shell, error) {
	client, err := s.SSH(ctx, user, host)
	return shell{client}, err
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
