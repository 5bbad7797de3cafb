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
	// With a caller that does not read its answers, and one that asked for something.
	patience      = 10 * time.Millisecond
	longPatience  = 10 * time.Second
	bufferedBytes = 4 << 10
)

// talk is one connection. Answers go out when there is nothing more to read, so a caller that writes many notices at
// once is answered at once.
type talk struct {
	conn *net.UnixConn
	in   *bufio.Reader
	out  *bufio.Writer
	wait time.Duration
	deaf bool          // it gets no more answers
	rest *bytes.Reader // what had arrived when its time was over; nil before
}

func newTalk(conn *net.UnixConn) *talk {
	t := &talk{conn: conn, wait: patience}
	t.in, t.out = bufio.NewReaderSize(t, bufferedBytes), bufio.NewWriterSize(sink{t}, bufferedBytes)
	return t
}

// next returns the next notice, or what is wrong with it. Without a notice the connection is over.
func (t *talk) next() (*api.Notice, error) { return api.ReadNotice(t.in) }

// Read is for the buffer. When the deadline has passed, it still returns what had arrived by then: on a busy machine
// the deadline can be over before the first try.
func (t *talk) Read(p []byte) (int, error) {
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

// arrived takes what is in the socket now, without waiting.
func (t *talk) arrived() (b []byte) {
	raw, err := t.conn.SyscallConn()
	if err != nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // nothing has arrived on a connection that is closed
		if size, err := unix.IoctlGetInt(int(fd), unix.SIOCINQ); err == nil {
			b = make([]byte, size)
			n, _ := unix.Read(int(fd), b)
			b = b[:max(n, 0)]
		}
	})
	return b
}

func (t *talk) flush() {
	if !t.deaf && t.out.Flush() != nil {
		t.deaf = true
		t.conn.CloseWrite()
	}
	t.wait = patience
}

// sink writes answers to a connection. Only a caller whose buffer is full is waited for, and not for long: on a busy
// machine a deadline alone would be over before the first try.
type sink struct{ t *talk }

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

// tell writes alarms as notices.
func (t *talk) tell(all []api.Notice) {
	t.wait = longPatience
	for _, n := range all {
		if _, err := t.out.Write(n.Encode()); err != nil {
			return // flush finds the same
		}
	}
}

func (t *talk) answer(err error) {
	if t.deaf {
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
	t.out.WriteString("ERROR=" + api.Legible(text, bufferedBytes/2) + "\n")
}
