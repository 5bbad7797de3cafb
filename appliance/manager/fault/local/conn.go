package local

import (
	"bufio"
	"bytes"
	"errors"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"roost/appliance/api"
)

const (
	// Write timeouts for a caller that is not reading: normally, and after it requested a list.
	writeTimeout     = 10 * time.Millisecond
	listWriteTimeout = 10 * time.Second
	bufferedBytes    = 4 << 10
)

// noticeConn is one connection to the socket. Responses are flushed when no more input is buffered, so a batch of
// notices gets a batch of responses.
type noticeConn struct {
	conn        *net.UnixConn
	in          *bufio.Reader
	out         *bufio.Writer
	wait        time.Duration
	writeClosed bool          // a write failed; no more responses are sent
	rest        *bytes.Reader // input that had arrived by the read deadline; nil until then
}

func newNoticeConn(conn *net.UnixConn) *noticeConn {
	t := &noticeConn{conn: conn, wait: writeTimeout}
	t.in = bufio.NewReaderSize(t, bufferedBytes)
	t.out = bufio.NewWriterSize(sink{t}, bufferedBytes)
	return t
}

// next returns the next notice and its validation error. A nil notice means that the connection has ended.
func (t *noticeConn) next() (*api.Notice, error) { return api.ReadNotice(t.in) }

// Read feeds the input buffer. After the deadline it still returns the input that had arrived by then, because on a
// busy machine the deadline can pass before the first read.
func (t *noticeConn) Read(p []byte) (int, error) {
	t.flush()
	if t.rest == nil {
		n, err := t.conn.Read(p)
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		t.rest = bytes.NewReader(t.arrived())
	}
	if t.rest.Len() == 0 {
		return 0, os.ErrDeadlineExceeded
	}
	return t.rest.Read(p)
}

// arrived reads the socket's pending input without blocking.
func (t *noticeConn) arrived() (b []byte) {
	raw, err := t.conn.SyscallConn()
	if err != nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection has no pending input
		if size, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); err == nil {
			b = make([]byte, size)
			n, _ := unix.Read(int(fd), b)
			b = b[:max(n, 0)]
		}
	})
	return b
}

func (t *noticeConn) flush() {
	if !t.writeClosed && t.out.Flush() != nil {
		t.writeClosed = true
		t.conn.CloseWrite()
	}
	t.wait = writeTimeout
}

// sink writes responses. It tries a non-blocking write first and sets a deadline only if the caller's buffer is full,
// because on a busy machine a deadline alone could pass before the first write.
type sink struct{ t *noticeConn }

func (s sink) Write(p []byte) (done int, err error) {
	raw, err := s.t.conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	closed := raw.Write(func(fd uintptr) bool {
		done, err = unix.Write(int(fd), p)
		return true
	})
	done = max(done, 0)
	if closed != nil || err == nil && done == len(p) || err != nil && !errors.Is(err, unix.EAGAIN) {
		return done, errors.Join(closed, err)
	}
	defer s.t.conn.SetWriteDeadline(time.Time{})
	if err := s.t.conn.SetWriteDeadline(time.Now().Add(s.t.wait)); err != nil {
		return done, err
	}
	rest, err := s.t.conn.Write(p[done:])
	return done + rest, err
}

// writeList writes alarms as notices.
func (t *noticeConn) writeList(all []api.Notice) {
	t.wait = listWriteTimeout
	for _, n := range all {
		if _, err := t.out.Write(n.Encode()); err != nil {
			return // flush detects the same error
		}
	}
}

func (t *noticeConn) respond(err error) {
	if t.writeClosed {
		return
	}
	if err == nil {
		t.out.WriteString("OK\n")
		return
	}
	text := err.Error()
	var p *api.Problem
	if errors.As(err, &p) && p.Hint != "" {
		text += "; " + p.Hint
	}
	t.out.WriteString("ERROR=" + api.Sanitize(text, bufferedBytes/2) + "\n")
}
