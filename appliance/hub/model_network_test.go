package hub_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"

	"roost/appliance/fleet/link"
	"roost/appliance/spec"
)

// The values with which a site reaches the hub. All others are typos.
const (
	rightProxy    = "http://proxy.example:3128"
	rightPassword = "right"
	rightDNS      = "192.0.2.53"
	rightAddress  = "198.51.100.1"
)

// resolves reports whether a site with a configuration finds the server with a name.
func resolves(c spec.SiteConfig, name string) bool {
	for _, line := range c.Hosts { // these names bypass the proxy
		if fields := strings.Fields(line); slices.Contains(fields[1:], name) {
			return fields[0] == rightAddress
		}
	}
	if c.Proxy != nil {
		return c.Proxy.URL == rightProxy && c.Proxy.Password == rightPassword
	}
	return len(c.DNS) == 0 || slices.Contains(c.DNS, rightDNS)
}

// network connects clients to the hub in memory, so that time can be virtual. As in a real one, a wrong setting stops
// only new connections.
type network struct {
	mu    sync.Mutex // guards the fields below
	hub   *link.Listener
	up    map[string]bool // names of the hub that work, and clients that have an uplink
	conns map[net.Conn][2]string
}

// route returns the way of a client, which finds only some names.
func (n *network) route(client string, finds func(name string) bool) link.Route {
	return link.Route{Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
		name, _, _ := net.SplitHostPort(address)
		n.mu.Lock()
		hub := n.hub
		up := n.up[name] && n.up[client]
		n.mu.Unlock()
		if !up || !finds(name) {
			return nil, errors.New("no route to host")
		}
		far, err := hub.Dial(ctx, "", "")
		if err != nil {
			return nil, err
		}
		near, middle := net.Pipe()
		go forward(middle, far)
		go forward(far, middle)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.conns[middle] = [2]string{client, name}
		return near, nil
	}}
}

// forward copies with a buffer, as TCP has one. Otherwise two peers that both write would wait for each other.
func forward(to, from net.Conn) {
	packets := make(chan []byte, 64)
	go func() {
		defer close(packets)
		for buffer := make([]byte, 4<<10); ; {
			n, err := from.Read(buffer)
			if err != nil {
				return
			}
			packets <- slices.Clone(buffer[:n])
		}
	}()
	for packet := range packets {
		if _, err := to.Write(packet); err != nil {
			from.Close()
		}
	}
	to.Close()
}

// set turns a name of the hub, or the uplink of a client, on or off.
func (n *network) set(end string, up bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.up[end] = up
	for conn, ends := range n.conns {
		if !up && slices.Contains(ends[:], end) {
			conn.Close()
			delete(n.conns, conn)
		}
	}
}

func (n *network) isUp(end string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.up[end]
}

// listen returns the port of a new hub.
func (n *network) listen() net.Listener {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.hub = link.NewListener("192.0.2.1")
	return n.hub
}
