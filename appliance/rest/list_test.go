package rest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"roost/appliance/api"
)

// pieces records the size of the largest write.
type pieces struct {
	bytes.Buffer
	largest int
}

func (p *pieces) Write(b []byte) (int, error) {
	p.largest = max(p.largest, len(b))
	return p.Buffer.Write(b)
}

func TestLongListIsWrittenInPieces(t *testing.T) {
	long := &api.List[*api.Alarm]{Next: "a&b", Revision: 7, Items: []*api.Alarm{nil}}
	for i := range 4 * longList {
		long.Items = append(long.Items, &api.Alarm{ID: fmt.Sprint("<", i)})
	}
	for i, value := range []any{
		long, &api.List[int]{Items: make([]int, longList)}, &api.List[int]{},
		api.List[int]{Items: make([]int, longList)}, (*api.List[int])(nil), &struct{}{}, nil, "text",
	} {
		var want bytes.Buffer
		var got pieces
		if err := json.NewEncoder(&want).Encode(value); err != nil {
			t.Fatal(err)
		}
		if err := encode(&got, value); err != nil || got.String() != want.String() || got.largest > 2*pieceSize {
			t.Errorf("value %d: %d bytes, %d at once; want %d: %v", i, got.Len(), got.largest, want.Len(), err)
		}
	}
}
