package tftp

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// Retransmission limits.
const (
	minRTO            = 20 * time.Millisecond // firmware on a busy host can pause for longer than a round trip
	tries             = 3                     // attempts, one timeout each, before the first ACK
	maxIdle           = 8                     // timeouts without an ACK, after the first ACK
	fastRetransmitGap = 8                     // acknowledged windows required between two fast retransmits
)

// errAborted is the client's ERROR packet.
var errAborted = errors.New("client aborted")

// errSilent means that the client stopped sending ACKs.
var errSilent = errors.New("client stopped answering")

// transfer sends one file in windows of blocks (RFC 7440); a window of one is the protocol of RFC 1350.
type transfer struct {
	conn    net.Conn // connected to the client, so the kernel drops packets from others
	segment func(size int) error
	block   int // bytes of data in a block
	window  int // blocks in a window
	timeout time.Duration
	source  *bufio.Reader

	buffer       []byte        // the window: blocks with headers, back to back
	blocks       int           // blocks in buffer
	first        int64         // number of the first block in buffer, counting from 1
	last         bool          // buffer holds the last block of the file
	tail         int           // bytes (with header) of the last block in buffer
	srtt         time.Duration // smoothed round trip of a window
	rttvar       time.Duration // its smoothed deviation
	sentAt       time.Time
	fresh        bool // the window was not retransmitted, so its ACK is a valid RTT sample
	ackedWindows int  // windows acknowledged since the last fast retransmit
	stale        int  // duplicate ACKs that retransmissions may still cause
	answer       [64]byte
	sent         int64 // bytes of data acknowledged
	repeats      int   // windows sent again
	confirmed    bool  // the client has sent an ACK, so it exists and wants the file
}

// negotiate sends the OACK until the client acknowledges it with block 0.
func (t *transfer) negotiate(oack []byte) error {
	for range tries {
		if _, err := t.conn.Write(oack); err != nil {
			return fmt.Errorf("cannot send options: %w", err)
		}
		begun := time.Now()
		deadline := begun.Add(t.timeout)
		for {
			ack, err := t.receive(deadline)
			if errors.Is(err, os.ErrDeadlineExceeded) {
				break
			}
			if err != nil {
				return err
			}
			if ack == 0 {
				t.confirmed = true
				t.srtt = time.Since(begun)
				t.rttvar = t.srtt / 2
				return nil
			}
		}
	}
	return errSilent
}

// send transfers the entire file.
func (t *transfer) send(file io.Reader) error {
	t.source = bufio.NewReaderSize(file, 64<<10)
	t.buffer = make([]byte, t.window*(headerSize+t.block))
	t.first = 1
	t.ackedWindows = fastRetransmitGap
	for {
		if err := t.fill(); err != nil {
			return err
		}
		if err := t.deliver(); err != nil {
			return err
		}
		if t.last && t.blocks == 0 {
			return nil
		}
	}
}

// fill reads blocks from the file until the window is full or the file ends.
func (t *transfer) fill() error {
	size := headerSize + t.block
	for t.blocks < t.window && !t.last {
		slot := t.buffer[t.blocks*size : (t.blocks+1)*size]
		binary.BigEndian.PutUint16(slot, opData)
		binary.BigEndian.PutUint16(slot[2:], uint16(t.first+int64(t.blocks))) // rolls over to 0
		n, err := io.ReadFull(t.source, slot[headerSize:])
		if err != nil && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) {
			return fmt.Errorf("cannot read file: %w", err)
		}
		t.blocks++
		t.tail = headerSize + n
		t.last = n < t.block
	}
	return nil
}

// deliver sends the window until some of it is acknowledged.
func (t *transfer) deliver() error {
	begun := time.Now()
	wait := t.rto()
	for try := 1; ; try++ {
		if err := t.push(); err != nil {
			return err
		}
		t.fresh = try == 1
		if !t.fresh {
			t.repeats++
			t.stale += t.blocks // each block that the client already has causes a duplicate ACK
		}
		for again := false; !again; {
			ack, err := t.receive(t.sentAt.Add(wait))
			switch {
			case errors.Is(err, os.ErrDeadlineExceeded):
				// Before the first ACK the address may be forged, so send only one packet and let the client retry. A
				// confirmed client may just be slow: firmware on a busy host can pause for seconds.
				if !t.confirmed || time.Since(begun) >= maxIdle*t.timeout {
					return errSilent
				}
				again = true
				wait = min(2*wait, t.timeout)
			case errors.Is(err, syscall.ECONNREFUSED) && t.last:
				t.advance(t.blocks) // the client closed its port after the last block: its acknowledgement was lost
				return nil
			case err != nil:
				return err
			default:
				taken := int(uint16(ack - uint16(t.first-1)))
				if taken > 0 && taken <= t.blocks {
					t.advance(taken)
					return nil
				}
				again = taken == 0 && t.fastRetransmit()
			}
		}
	}
}

// fastRetransmit reports whether a duplicate ACK should trigger a retransmission. Such an ACK means either that the
// first block of the window was lost or that an earlier retransmission was redundant, and the two look the same. So it
// ignores as many duplicates as retransmissions may have caused, limits the rate of fast retransmits, and leaves
// single blocks to the timeout.
func (t *transfer) fastRetransmit() bool {
	if t.stale > 0 {
		t.stale--
		return false
	}
	if t.window == 1 || t.ackedWindows < fastRetransmitGap || time.Since(t.sentAt) < t.srtt/2 {
		return false
	}
	t.ackedWindows = 0
	return true
}

// rto returns the initial retransmission timeout: the smoothed round trip plus four deviations, as in TCP (RFC 6298).
func (t *transfer) rto() time.Duration {
	if t.srtt == 0 {
		return t.timeout
	}
	return min(max(t.srtt+4*t.rttvar, minRTO), t.timeout)
}

// advance removes n acknowledged blocks from the start of the window.
func (t *transfer) advance(n int) {
	if t.fresh {
		off := time.Since(t.sentAt) - t.srtt
		t.srtt += off / 8
		t.rttvar += (max(off, -off) - t.rttvar) / 4
	}
	t.confirmed = true
	t.ackedWindows++
	if t.ackedWindows >= fastRetransmitGap {
		t.stale = 0
	}
	size := headerSize + t.block
	t.sent += int64(n) * int64(t.block)
	if n == t.blocks {
		t.sent -= int64(size - t.tail)
	}
	copy(t.buffer, t.buffer[n*size:t.blocks*size])
	t.blocks -= n
	t.first += int64(n)
}

// push sends all blocks of the window, in one system call if the kernel supports UDP_SEGMENT.
func (t *transfer) push() error {
	t.sentAt = time.Now()
	size := headerSize + t.block
	all := t.buffer[:(t.blocks-1)*size+t.tail]
	for len(all) > 0 {
		n := min(len(all), size)
		if t.segment != nil {
			n = min(len(all), maxSegments/size*size)
		}
		_, err := t.conn.Write(all[:n])
		if t.segment != nil && (errors.Is(err, syscall.EIO) || errors.Is(err, syscall.EINVAL)) {
			if err := t.segment(0); err != nil { // the NIC cannot checksum segmented datagrams
				return fmt.Errorf("cannot send: %w", err)
			}
			t.segment = nil
			continue
		}
		if err != nil && !errors.Is(err, syscall.ECONNREFUSED) && !errors.Is(err, syscall.ENOBUFS) {
			return fmt.Errorf("cannot send: %w", err)
		}
		all = all[n:]
	}
	return nil
}

// maxSegments is the size of the largest datagram to segment. The kernel allows 64 segments and 65507 bytes.
const maxSegments = 64000

// receive waits for an acknowledgement and returns its block number.
func (t *transfer) receive(deadline time.Time) (uint16, error) {
	if err := t.conn.SetReadDeadline(deadline); err != nil {
		return 0, fmt.Errorf("cannot wait: %w", err)
	}
	for {
		n, err := t.conn.Read(t.answer[:])
		if err != nil {
			return 0, err
		}
		if n < headerSize {
			continue
		}
		switch binary.BigEndian.Uint16(t.answer[:]) {
		case opAck:
			return binary.BigEndian.Uint16(t.answer[2:]), nil
		case opError:
			return 0, fmt.Errorf("%w with code %d", errAborted, binary.BigEndian.Uint16(t.answer[2:]))
		}
	}
}
