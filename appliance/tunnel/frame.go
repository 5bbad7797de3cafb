package tunnel

import (
	"encoding/binary"
	"errors"
	"io"
)

// Types of frames. All constants of this file are part of the protocol.
const (
	frameData byte = iota
	frameEnd
	frameAck
)

const (
	headerSize = 3        // bytes
	maxPayload = 16 << 10 // bytes
	window     = 32       // data frames that may be unacknowledged
	ackEvery   = 8        // data frames that one ack acknowledges
)

var errProtocol = errors.New("the peer has violated the protocol of tunnels")

// readFrame returns the next frame. Its error is [io.EOF] if the stream ends between two frames.
func readFrame(r io.Reader) (kind byte, payload []byte, err error) {
	var header [headerSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return 0, nil, err
	}
	kind = header[0]
	length := binary.BigEndian.Uint16(header[1:])
	if kind > frameAck || length > maxPayload || (kind == frameData) != (length > 0) {
		return 0, nil, errProtocol
	}
	payload = make([]byte, length)
	_, err = io.ReadFull(r, payload)
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return kind, payload, err
}

// putHeader fills the header of a frame, which has its payload already.
func putHeader(frame []byte, kind byte) {
	frame[0] = kind
	binary.BigEndian.PutUint16(frame[1:], uint16(len(frame)-headerSize))
}
