// Package uplink simulates the way from a site to the internet: a line with delay and loss, and an HTTP proxy.
//
// Rejected: netem, which many kernels for virtual machines omit; tinyproxy and squid, which a lab would have to
// install.
package uplink

import (
	"io"
	"math/rand/v2"
	"slices"
	"time"
)

// queueLength is the number of packets in flight, above which a line drops them.
const queueLength = 8192

// Line is the quality of an uplink. The zero value is perfect.
type Line struct {
	Delay time.Duration // delay of a round trip
	Loss  float64       // percentage of the packets that are dropped, in each direction
}

// Relay copies packets in one direction until a read fails. Each read and each write is one packet.
func (l Line) Relay(to io.Writer, from io.Reader) error {
	return Relay(to, from, func() Line { return l })
}

// Relay is like [Line.Relay], for a line whose quality changes. It calls line for each packet.
func Relay(to io.Writer, from io.Reader, line func() Line) (err error) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, queueLength)
	go func() {
		defer close(queue)
		for buffer := make([]byte, 1<<16); ; {
			var n int
			n, err = from.Read(buffer)
			if err != nil {
				return
			}
			if l := line(); rand.Float64()*100 >= l.Loss && len(queue) < queueLength {
				queue <- packet{slices.Clone(buffer[:n]), time.Now().Add(l.Delay / 2)}
			}
		}
	}()
	for p := range queue {
		time.Sleep(time.Until(p.due))
		_, _ = to.Write(p.data) // a device that is down loses the packet
	}
	return err
}
