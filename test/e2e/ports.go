package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"roost/appliance/lab"
	"roost/builder"
	"roost/images"
)

// CheckPorts demands that a container listens only where its release n says that it does.
func (s *Site) CheckPorts(ctx context.Context, m *lab.Machine, n string) error {
	r, err := s.Open(ctx, n)
	if err != nil {
		return err
	}
	contents, err := builder.ReadContents(ctx, r)
	if err != nil {
		return err
	}
	var ports []images.Port
	for _, c := range contents.Components {
		ports = append(ports, c.Ports...)
	}
	out, err := s.Exec(ctx, m, "ss -Hltnup")
	if err != nil {
		return err
	}
	if err := comparePorts(out, ports); err != nil {
		return fmt.Errorf("%s listens where its release does not say: %w", m.Name, err)
	}
	return nil
}

// firstChosen is the first port that the kernel gives to who wants any (ip_local_port_range). A UDP socket there is
// not a service: it waits for the answer to a question.
const firstChosen = 32768

// socket is one that listens.
type socket struct {
	protocol string
	port     int
	local    bool   // the socket listens on a loopback address
	line     string // line as ss prints it
}

// comparePorts holds what ss -Hltnup prints against declared ports. A socket belongs to the narrowest range that has
// it.
func comparePorts(text string, ports []images.Port) error {
	var faults []error
	open := map[images.Port][]socket{}
	for line := range strings.Lines(text) {
		s, err := parseSocket(line)
		if err != nil {
			return err
		}
		if s.protocol == "udp" && s.port >= firstChosen {
			continue
		}
		if p, ok := declaredPort(s, ports); !ok {
			faults = append(faults, fmt.Errorf("not declared: %s", s.line))
		} else {
			open[p] = append(open[p], s)
			if p.Local && !s.local {
				faults = append(faults, fmt.Errorf("%s is declared to be for the machine only: %s", p, s.line))
			}
		}
	}
	for p, sockets := range open {
		// A range may be open on some sites only: consoles of VMs use the loopback until a cloud has a second host.
		if !p.Local && p.Last == 0 && !slices.ContainsFunc(sockets, func(s socket) bool { return !s.local }) {
			faults = append(faults, fmt.Errorf("%s is declared to be open, and is for the machine only: %s",
				p, sockets[0].line))
		}
	}
	return errors.Join(faults...)
}

func declaredPort(s socket, ports []images.Port) (found images.Port, ok bool) {
	width := func(p images.Port) int { first, last := p.Range(); return last - first }
	for _, p := range ports {
		first, last := p.Range()
		if p.Protocol == s.protocol && first <= s.port && s.port <= last && (!ok || width(p) < width(found)) {
			found = p
			ok = true
		}
	}
	return found, ok
}

// parseSocket reads a line of ss: protocol, state, two queues, local and peer address, and who has it.
func parseSocket(line string) (s socket, err error) {
	words := strings.Fields(line)
	if len(words) < 6 {
		return s, fmt.Errorf("cannot read socket %q", line)
	}
	s.protocol = words[0]
	s.line = strings.Join(append([]string{words[0], words[4]}, words[6:]...), " ")
	at := strings.LastIndex(words[4], ":")
	s.port, err = strconv.Atoi(words[4][at+1:])
	if err != nil || at < 0 {
		return s, fmt.Errorf("cannot read socket %q", line)
	}
	host, _, _ := strings.Cut(strings.Trim(words[4][:at], "[]"), "%") // of an interface
	address, err := netip.ParseAddr(strings.TrimSuffix(host, "]"))
	s.local = err == nil && address.Unmap().IsLoopback() // "*" is every address
	return s, nil
}
