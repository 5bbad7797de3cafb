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
	localLimit = 10 * time.Second // for an answer, unless the context ends sooner
	localRetry = 100 * time.Millisecond
)

// Local is the daemon of the host on which this program runs. It needs no site and no certificate. The zero value is
// ready.
type Local struct {
	Socket string // when empty, that in the environment's ROOST_SOCKET, or else api.NoticeSocket
}

func (l Local) path() string { return cmp.Or(l.Socket, os.Getenv("ROOST_SOCKET"), api.NoticeSocket) }

// IsThere reports whether this program runs on a host of a site.
func (l Local) IsThere() bool {
	_, err := os.Stat(l.path())
	return err == nil
}

// Tell raises or clears an alarm, logs a message, or asks for alarms, which are returned as the notices that raise
// them. When it returns nil, the daemon sees to the rest, through restarts and the loss of the site.
func (l Local) Tell(ctx context.Context, n api.Notice) ([]api.Notice, error) {
	if err := n.Validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, localLimit)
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
		return nil, fmt.Errorf("cannot reach the daemon of this host: %w; systemctl status roostd tells why", err)
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.SetDeadline(time.Now()) })()
	if _, err := conn.Write(n.Encode()); err != nil {
		return nil, fmt.Errorf("cannot write to the daemon of this host: %w", err)
	}
	return readAnswer(conn)
}

// readAnswer reads notices and the line behind them that says how it went.
func readAnswer(conn net.Conn) (all []api.Notice, err error) {
	var text bytes.Buffer
	lines := bufio.NewScanner(conn)
	for lines.Scan() {
		line := lines.Text()
		if wrong, failed := strings.CutPrefix(line, "ERROR="); failed {
			return nil, errors.New(wrong)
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
				return nil, fmt.Errorf("cannot read the answer of this host's daemon: %w", err)
			}
			all = append(all, *n)
		}
	}
	return nil, fmt.Errorf("cannot tell whether it was taken: this host's daemon gives no answer: %w",
		cmp.Or(lines.Err(), errors.New("it hung up")))
}
