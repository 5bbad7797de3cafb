package e2e

import (
	"context"
	"fmt"
	"strings"

	"roost/appliance/lab"
)

// Forward is a running roost site forward.
type Forward struct {
	Address string // local address, in the lab's network
	Output  string // text that it has printed at its start
	Stop    func()
}

// Forward starts roost site forward in the lab's network, and waits until it listens.
func (s *Site) Forward(ctx context.Context, args ...string) (*Forward, error) {
	ctx, cancel := context.WithCancel(ctx)
	cmd := s.Command(ctx, append([]string{"site", "forward"}, args...)...)
	cmd.Stderr = s.Output()
	fmt.Fprintf(s.Out, "      $ roost site forward %s\n", strings.Join(args, " "))
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = s.Lab.Start(cmd)
	}
	if err != nil {
		cancel()
		return nil, err
	}
	f := &Forward{Stop: func() {
		cancel()
		cmd.Wait() // it was killed
	}}
	text := make([]byte, 4096)
	n, err := out.Read(text) // the command writes once
	f.Output = string(text[:n])
	if err == nil {
		_, err = fmt.Sscanf(f.Output, "Forwarding %s to", &f.Address)
	}
	if err != nil {
		f.Stop()
		return nil, fmt.Errorf("roost site forward %s prints %q: %w", strings.Join(args, " "), f.Output, err)
	}
	return f, nil
}

// JoinHubOutside puts the site behind NAT, and has it join a hub outside. [Site.Lab] is then the hub's, until the end
// of the test. The one host need not have a gateway.
func (s *Site) JoinHubOutside(ctx context.Context) error {
	inside := s.Lab
	outside, err := inside.AddOutside(ctx)
	if err != nil {
		return err
	}
	if err := s.Script(ctx, s.Controller, "ip route replace "+lab.PublicAddress+" via "+lab.Gateway); err != nil {
		return err
	}
	if err := s.Roost(ctx, "hub", "init", s.Path("hub"), "--name", "lab", "--fleet-key", s.Path("fleet.key"),
		"--url", "https://"+lab.PublicAddress+":8443"); err != nil {
		return err
	}
	s.T.Cleanup(func() { s.Lab = inside })
	s.Lab = outside
	if err := s.StartHub(); err != nil {
		return err
	}
	s.Lab = inside
	for _, verb := range []string{"fleet status", "site join --group lab"} {
		if err := s.Eventually(ctx, func() error { return s.Roost(ctx, strings.Fields(verb)...) }); err != nil {
			return err
		}
	}
	s.Lab = outside
	return s.Eventually(ctx, func() error { return s.Roost(ctx, "host", "list", "--site", "hub:"+SiteName) })
}
