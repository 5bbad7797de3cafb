package client

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"roost/appliance/api"
)

const (
	localTimeout = 10 * time.Second // timeout for a response, unless the context ends sooner
	localRetry   = 100 * time.Millisecond
)

// Local is a client of the daemon on this host. It needs neither a site nor a certificate. The zero value is ready to
// use.
type Local struct {
	Socket string // default: $ROOST_SOCKET, or else api.NoticeSocket
}

func (l Local) path() string { return cmp.Or(l.Socket, os.Getenv("ROOST_SOCKET"), api.NoticeSocket) }

// Available reports whether this program runs on a host of a site.
func (l Local) Available() bool {
	_, err := os.Stat(l.path())
	return err == nil
}

// Notify raises or clears an alarm, logs a message, or lists alarms, which it returns as the notices that would raise
// them. After a nil error, the daemon delivers the notice even across restarts and outages of the site.
func (l Local) Notify(ctx context.Context, n api.Notice) ([]api.Notice, error) {
	if err := n.Validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, localTimeout)
	defer cancel()
	conn, err := net.Dial("unix", l.path())
	for err != nil && ctx.Err() == nil { // the daemon may be restarting
		select {
		case <-ctx.Done():
		case <-time.After(localRetry):
			conn, err = net.Dial("unix", l.path())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot reach the daemon of this host: %w; see systemctl status roostd", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write(n.Encode()); err != nil {
		return nil, fmt.Errorf("cannot write to the daemon of this host: %w", err)
	}
	return readResponse(conn)
}

// readResponse reads notices up to the final status line.
func readResponse(conn net.Conn) (all []api.Notice, err error) {
	var text bytes.Buffer
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		line := lines.Text()
		if reason, failed := strings.CutPrefix(line, "ERROR="); failed {
			return nil, errors.New(reason)
		}
		if line != "OK" {
			text.WriteString(line + "\n")
			continue
		}
		in := bufio.NewReader(&text)
		for {
			n, err := api.ReadNotice(in)
			if n == nil {
				return all, nil
			}
			if err != nil {
				return nil, fmt.Errorf("cannot read the response of this host's daemon: %w", err)
			}
			all = append(all, *n)
		}
	}
	return nil, fmt.Errorf("cannot confirm the notice: this host's daemon does not respond: %w",
		cmp.Or(lines.Err(), errors.New("connection closed")))
}
