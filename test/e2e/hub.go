package e2e

import (
	"context"
	"errors"
	"os"
	"strings"
	"syscall"

	"roost/appliance/lab"
)

// MakeHub runs roost lab hub with release 1 and further flags. [Site.Lab] is then the lab of the hub, and commands use
// its login.
func (s *Site) MakeHub(ctx context.Context, flags ...string) error {
	s.T.Setenv("XDG_STATE_HOME", s.Path("state"))
	s.Name = s.Name[:7] // each site appends its number
	created := s.Roost(ctx, append([]string{"lab", "hub", "--name", s.Name, "--depot", s.Depot("1")}, flags...)...)
	l, err := lab.Open(lab.Config{Name: s.Name}) // it also remains after a failure
	if err == nil {
		s.Lab = l
		s.watched.Store(l)
		err = os.Symlink(l.Path(lab.ConfigDir), s.Path("config"))
	}
	return errors.Join(created, err)
}

// JoinHub starts a hub at an address of the lab's computer, and waits until a verb works through it.
func (s *Site) JoinHub(ctx context.Context, address string) error {
	if err := s.Roost(ctx, "hub", "init", s.Path("hub"), "--name", "lab", "--url", "https://"+address+":8443",
		"--fleet-key", s.Path("fleet.key")); err != nil {
		return err
	}
	if err := s.StartHub(); err != nil {
		return err
	}
	for _, verb := range []string{"fleet status", "site join --group lab", "host list --site hub:" + SiteName} {
		if err := s.Eventually(ctx, func() error { return s.Roost(ctx, strings.Fields(verb)...) }); err != nil {
			return err
		}
	}
	return nil
}

// StartHub starts the hub of [Site.JoinHub], which runs until [Site.StopHub] or the end of the test.
func (s *Site) StartHub() error {
	s.hub = s.Command(context.Background(), "hub", "serve", s.Path("hub"))
	s.hub.Stdout = s.Out
	s.hub.Stderr = s.Out
	if err := s.Lab.Start(s.hub); err != nil {
		return err
	}
	s.T.Cleanup(func() { s.StopHub() }) // fails if the hub has been stopped
	return nil
}

// StopHub stops the hub as systemd does, and waits until it has exited.
func (s *Site) StopHub() error {
	return errors.Join(s.hub.Process.Signal(syscall.SIGTERM), s.hub.Wait())
}

// allMachines returns the machines of a lab and of its sites.
func allMachines(l *lab.Lab) (all []*lab.Machine, err error) {
	for _, l := range append(l.Sites(), l) {
		machines, failed := l.Machines()
		all = append(all, machines...)
		err = errors.Join(err, failed)
	}
	return all, err
}
