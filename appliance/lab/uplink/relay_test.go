package uplink

import (
	"encoding/binary"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

// TestRelay sends a packet each millisecond. Those that arrive took half of the round trip.
func TestRelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sent = 10000
		from, in := io.Pipe()
		out, to := io.Pipe()
		go func() { to.CloseWithError(Line{Delay: 700 * time.Millisecond, Loss: 5}.Relay(to, from)) }()
		go func() {
			defer in.Close()
			for range sent {
				binary.Write(in, binary.BigEndian, time.Now().UnixNano())
				time.Sleep(time.Millisecond)
			}
		}()
		lost := sent
		for at := int64(0); binary.Read(out, binary.BigEndian, &at) == nil; lost-- {
			if took := time.Since(time.Unix(0, at)); took != 350*time.Millisecond {
				t.Errorf("a packet took %s", took)
			}
		}
		if lost < 350 || lost > 650 { // 7 standard deviations
			t.Errorf("%d of %d packets were lost, want 5 %%", lost, sent)
		}
	})
}
