package client

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"io"
	"net"
	"path/filepath"
	"time"
)

const (
	socketTimeout = 10 * time.Second
	maxResponse   = 1 << 20 // bytes from an admin socket
)

// Sockets sends commands to the admin sockets of this host's daemons. They respond without a quorum, and a command
// costs no Python process.
type Sockets struct {
	Root string // root directory; / outside of tests
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// AskMonitor returns the JSON response of a monitor to a command.
func (s Sockets) AskMonitor(ctx context.Context, name, command string) ([]byte, error) {
	return s.ask(ctx, "mon."+name, map[string]any{"prefix": command, "format": "json"})
}

// SetOption changes an option of a daemon until it restarts.
func (s Sockets) SetOption(ctx context.Context, daemon, option, value string) error {
	_, err := s.ask(ctx, daemon, map[string]any{"prefix": "config set", "var": option, "val": []string{value}})
	return err
}

// ask sends a command to the admin socket of a daemon on this host (src/common/admin_socket.cc).
func (s Sockets) ask(ctx context.Context, daemon string, command map[string]any) ([]byte, error) {
	request, err := json.Marshal(command)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, socketTimeout)
	defer cancel()
	conn, err := s.Dial(ctx, "unix", filepath.Join("/", s.Root, "run/ceph/ceph-"+daemon+".asok"))
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(append(request, 0)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	response := make([]byte, min(size, maxResponse))
	_, err = io.ReadFull(conn, response)
	return response, err
}
