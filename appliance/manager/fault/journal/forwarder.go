package journal

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"reflect"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"roost/appliance/linux/egress"
	"roost/appliance/spec"
	"roost/images/durable"
	"roost/images/sleep"
)

const (
	cursorFile     = "syslog.cursor"
	saveInterval   = time.Minute
	connectTimeout = 15 * time.Second
	ackTimeout     = time.Minute
	maxForwarded   = 512 << 10 // bytes of an entry in JSON; a line of a service's output has at most 48 KiB
)

// Forwarder sends the journal to the configured syslog server. The journal is its only buffer.
//
// Syslog has no acknowledgments. An entry counts as delivered once the server's TCP has acknowledged it and the
// connection has lasted another interval. After a failure, all later entries are sent again.
type Forwarder struct {
	Config func() *spec.Config // the configuration in use, or nil
	Egress *egress.Policy
	Allow  func(netip.Addr) error // checks the address of the server; nil: [egress.RequireRoutable]
	State  *durable.Dir
	// Starts the reader of the journal, as in [Agent].
	Start func(ctx context.Context, args ...string) (io.ReadCloser, error)
	// Interval of checks and retries; 5 s if zero.
	Interval time.Duration
	Log      *slog.Logger

	failure atomic.Pointer[error]

	delivered, saved string // cursors
	savedAt          time.Time
}

var errReconfigured = errors.New("the configuration has changed")

// Err returns why logs are not being delivered, or nil.
func (f *Forwarder) Err() error { return *cmp.Or(f.failure.Load(), new(error)) }

// Run forwards until ctx ends. It begins with the current boot.
func (f *Forwarder) Run(ctx context.Context) error {
	if f.Start == nil {
		f.Start = journalctl
	}
	f.Interval = cmp.Or(f.Interval, 5*time.Second)
	cursor, _ := f.State.Read(cursorFile) // missing at first
	f.delivered = string(cursor)
	f.saved = string(cursor)
	for ; ctx.Err() == nil; sleep.Aligned(ctx, f.Interval) {
		switch c := f.Config(); {
		case c == nil:
		case c.Syslog == nil:
			f.delivered = ""
			f.failure.Store(nil)
		default:
			if err := f.forward(ctx, c); ctx.Err() == nil && !errors.Is(err, errReconfigured) {
				f.fail(c.Syslog, err)
			}
		}
		f.save()
	}
	return nil
}

func (f *Forwarder) fail(to *spec.Syslog, err error) {
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err // without the local port, which would change the alarm's text at each attempt
	}
	err = fmt.Errorf("cannot send logs to %s: %w", to.Server, err)
	if f.failure.Swap(&err) == nil {
		f.Log.Warn("log server lost", "error", err)
	}
}

func (f *Forwarder) save() {
	if f.delivered == f.saved {
		return
	}
	f.saved = f.delivered
	f.savedAt = time.Now()
	if err := f.State.Write(cursorFile, []byte(f.saved)); err != nil {
		f.Log.Warn("cannot save the position in the journal; a restart will repeat logs", "error", err)
	}
}

// dialer allows this host's own addresses, because the server may run on one of the site's hosts.
func (f *Forwarder) dialer() *net.Dialer {
	guard := egress.Guard{Allow: egress.RequireRoutable, Timeout: connectTimeout}
	if f.Allow != nil {
		guard.Allow = f.Allow
	}
	dialer := guard.Dialer()
	check := dialer.Control
	dialer.Control = func(network, address string, raw syscall.RawConn) error {
		return cmp.Or(check(network, address, raw), setAckTimeout(network, address, raw))
	}
	return dialer
}

// forward uses one connection until it fails.
func (f *Forwarder) forward(ctx context.Context, c *spec.Config) error {
	roots, err := f.Egress.Roots("")
	if err != nil {
		return err
	}
	dialer := tls.Dialer{NetDialer: f.dialer(), Config: &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots}}
	conn, err := dialer.DialContext(ctx, "tcp", c.Syslog.Address())
	if err != nil {
		return err
	}
	var sent atomic.Value // cursor
	sent.Store(f.delivered)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return f.send(ctx, conn, c.Hostname, &sent) })
	group.Go(func() error { return f.confirm(ctx, conn.(*tls.Conn).NetConn().(*net.TCPConn), c, &sent) })
	group.Go(func() error {
		_, err := io.Copy(io.Discard, conn)
		return cmp.Or(err, errors.New("it closed the connection"))
	})
	<-ctx.Done()
	conn.Close()
	return group.Wait()
}

// send writes the entries after the cursor in sent, and advances it.
func (f *Forwarder) send(ctx context.Context, to io.Writer, hostname string, sent *atomic.Value) error {
	from := []string{"--boot"}
	if cursor := sent.Load().(string); cursor != "" {
		from = []string{"--after-cursor=" + cursor, "--merge"} // --follow alone may imply --boot
	}
	out, err := f.Start(ctx, append(from, "--follow", "--no-tail", "--output=json", "--all", "--quiet",
		"--output-fields="+syslogFields)...)
	if err != nil {
		return err
	}
	defer out.Close()
	for entries := bufio.NewReaderSize(out, maxForwarded); ; {
		entry, err := entries.ReadSlice('\n')
		for errors.Is(err, bufio.ErrBufferFull) {
			entry = []byte(`{"SYSLOG_IDENTIFIER": "roostd", "MESSAGE": "a journal entry is too large to send"}`)
			_, err = entries.ReadSlice('\n')
		}
		if err != nil {
			return err
		}
		frame, cursor, err := syslogFrame(entry, hostname)
		if err != nil {
			continue // a damaged entry must not block the later ones
		}
		if _, err := to.Write(frame); err != nil {
			return err
		}
		if cursor != "" {
			sent.Store(cursor)
		}
	}
}

// confirm advances the cursor of delivered entries, until the settings differ from those in c.
func (f *Forwarder) confirm(ctx context.Context, conn *net.TCPConn, c *spec.Config, sent *atomic.Value) error {
	// A cursor, and a position in the stream that is not before its entry.
	candidate := f.delivered
	end := uint64(0)
	for sleep.Aligned(ctx, f.Interval) {
		latest := sent.Load().(string)
		acked, queued, err := progress(conn)
		if err != nil {
			return err
		}
		if acked >= end || queued == 0 {
			f.delivered = candidate
			candidate = latest
			end = acked + queued
			f.failure.Store(nil)
		}
		if time.Since(f.savedAt) >= saveInterval {
			f.save()
		}
		now := f.Config()
		if !reflect.DeepEqual(now.Syslog, c.Syslog) || now.CertificateAuthorities != c.CertificateAuthorities {
			return errReconfigured
		}
	}
	return ctx.Err()
}

// progress returns the number of bytes that the peer has acknowledged, and that it has not.
func progress(conn *net.TCPConn) (acked, queued uint64, err error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, 0, err
	}
	closed := raw.Control(func(fd uintptr) {
		n, queueErr := unix.IoctlGetInt(int(fd), unix.SIOCOUTQ)
		info, infoErr := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err = cmp.Or(queueErr, infoErr); err == nil {
			acked = info.Bytes_acked
			queued = uint64(n)
		}
	})
	return acked, queued, cmp.Or(closed, err)
}

// setAckTimeout detects a silent server sooner than the kernel's default of 15 minutes.
func setAckTimeout(_, _ string, raw syscall.RawConn) (err error) {
	closed := raw.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(ackTimeout.Milliseconds()))
	})
	return cmp.Or(closed, err)
}
