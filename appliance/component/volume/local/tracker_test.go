package local

import (
	"maps"
	"testing"
)

const events = "block_rq_complete: 7,0 WS () 127 + 2 be,0,4 [0]\nblock_rq_complete: 7,0 DS () 8192 + 8192 [0]\n"

func TestEvents(t *testing.T) {
	got := blocks{}
	must(t, got.addEvents([]byte(events)))
	if !maps.Equal(got, blocks{0: 3, segmentSize: 1<<64 - 1}) {
		t.Errorf("got %x", got)
	}
	if got.addEvents([]byte("CPU:1 [LOST 52 EVENTS]\n"+events)) == nil {
		t.Error("lost events are not reported")
	}
}

func FuzzEvents(f *testing.F) {
	f.Add([]byte(events))
	f.Fuzz(func(t *testing.T, text []byte) {
		got := blocks{}
		_ = got.addEvents(text) // most inputs are invalid
		for segment := range got {
			if segment < 0 || segment%segmentSize != 0 {
				t.Fatalf("got the segment %d", segment)
			}
		}
	})
}
