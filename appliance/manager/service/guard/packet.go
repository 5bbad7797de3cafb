package guard

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"time"
)

// Kinds of packets. A new format needs new kinds.
const (
	heartbeat = iota + 1
	challenge // the heartbeat had no fresh nonce
	granted
	refused
)

// id is the short form of a host ID or boot ID.
type id [16]byte

func idOf(text string) id {
	sum := sha256.Sum256([]byte(text))
	return id(sum[:16])
}

// nonce proves to a voter that a heartbeat is not a replay.
type nonce struct {
	process uint64        // random for each start of the voter's guard
	issued  time.Duration // time by the voter's clock
}

// packet is a heartbeat, or its answer with another kind and nonce. Both have the same size, so that a voter does not
// amplify traffic.
type packet struct {
	kind              byte
	host, boot, voter id
	path              [16]byte      // the address to which the host sent it
	sent              time.Duration // time by the host's clock
	nonce             nonce
}

const (
	bodySize   = 1 + 4*16 + 3*8
	packetSize = bodySize + sha256.Size
)

// Key returns the key that the voter with a secret shares with one host. No host can forge another's packets.
func Key(secret []byte, host string) []byte { return sum(newMAC(secret), nil, []byte(host)) }

func newMAC(key []byte) hash.Hash { return hmac.New(sha256.New, key) }

func sum(mac hash.Hash, to, data []byte) []byte {
	mac.Reset()
	mac.Write(data)
	return mac.Sum(to)
}

func (p packet) seal(mac hash.Hash) []byte {
	b := append(make([]byte, 0, packetSize), p.kind)
	for _, field := range []id{p.host, p.boot, p.voter, p.path} {
		b = append(b, field[:]...)
	}
	for _, field := range []uint64{uint64(p.sent), p.nonce.process, uint64(p.nonce.issued)} {
		b = binary.BigEndian.AppendUint64(b, field)
	}
	return sum(mac, b, b)
}

// parse decodes a packet without authenticating it.
func parse(b []byte) (p packet, ok bool) {
	if len(b) != packetSize || b[0] < heartbeat || b[0] > refused {
		return p, false
	}
	number := func(at int) uint64 { return binary.BigEndian.Uint64(b[at:]) }
	return packet{
		kind: b[0], host: id(b[1:]), boot: id(b[17:]), voter: id(b[33:]), path: id(b[49:]),
		sent: time.Duration(number(65)), nonce: nonce{number(73), time.Duration(number(81))},
	}, true
}

func authentic(mac hash.Hash, b []byte) bool {
	return hmac.Equal(sum(mac, nil, b[:bodySize]), b[bodySize:])
}
