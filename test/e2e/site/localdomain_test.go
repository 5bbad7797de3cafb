package site

import (
	"context"
	"net"

	"golang.org/x/net/dns/dnsmessage"

	"roost/appliance/lab"
	"roost/appliance/spec"
)

// resolveLocal looks up a name below .local at the site's name server, and then at that of a link alone. The link must
// still get the other names.
func (s *site) resolveLocal(ctx context.Context) error {
	var conn net.PacketConn
	err := s.Lab.Do(func() (err error) { conn, err = net.ListenPacket("udp", lab.Gateway+":53"); return err })
	if err != nil {
		return err
	}
	defer conn.Close()
	go answerQueries(conn)
	resolves := func() error {
		return s.Eventually(ctx, func() error {
			return s.Script(ctx, s.Worker, "resolvectl flush-caches && getent ahostsv4 hook.corp.local | grep -F 192.0.2.7 && "+
				"getent ahostsv4 hook.corp.example | grep -F 192.0.2.7")
		})
	}
	var before []string
	err = s.ChangeHost(ctx, "worker-0", func(c *spec.Config) {
		before = c.DNS
		c.DNS = []string{lab.Gateway}
	})
	if err != nil {
		return err
	}
	err = resolves()
	if err != nil {
		return err
	}
	if err := s.ChangeHost(ctx, "worker-0", func(c *spec.Config) { c.DNS = before }); err != nil {
		return err
	}
	if err := s.Eventually(ctx, func() error {
		return s.Script(ctx, s.Worker, "! resolvectl dns | grep '^Global:.* "+lab.Gateway+"'")
	}); err != nil {
		return err
	}
	if err := s.Script(ctx, s.Worker, "resolvectl dns eth0 "+lab.Gateway); err != nil {
		return err
	}
	if err := resolves(); err != nil {
		return err
	}
	return s.Script(ctx, s.Worker, "resolvectl revert eth0")
}

// answerQueries gives every name the address 192.0.2.7, until conn is closed.
func answerQueries(conn net.PacketConn) {
	for buffer := make([]byte, 1500); ; {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		var m dnsmessage.Message
		if m.Unpack(buffer[:n]) != nil || len(m.Questions) != 1 {
			continue
		}
		m.Response = true
		m.RecursionAvailable = true
		if q := m.Questions[0]; q.Type == dnsmessage.TypeA {
			m.Answers = []dnsmessage.Resource{{
				Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
				Body:   &dnsmessage.AResource{A: [4]byte{192, 0, 2, 7}},
			}}
		}
		if reply, err := m.Pack(); err == nil {
			conn.WriteTo(reply, from)
		}
	}
}
