package e2e

import (
	"context"
	"errors"
	"os"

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

// allMachines returns the machines of a lab and of its sites.
func allMachines(l *lab.Lab) (all []*lab.Machine, err error) {
	for _, l := range append(l.Sites(), l) {
		machines, failed := l.Machines()
		all, err = append(all, machines...), errors.Join(err, failed)
	}
	return all, err
}
