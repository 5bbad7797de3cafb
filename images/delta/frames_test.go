package delta_test

import (
	"bytes"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"

	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
)

func ukiWithInitrd(t testing.TB, seed byte) []byte {
	return deltatest.New(t, "1", 1).WithInitrd(t, seed).Parts[images.KindUKI]
}

func TestFindFrames(t *testing.T) {
	one := ukiWithInitrd(t, 1)
	two := ukiWithInitrd(t, 2)
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderCRC(false))
	if err != nil {
		t.Fatal(err)
	}
	foreign := encoder.EncodeAll(bytes.Repeat([]byte("kernel"), 1000), nil)
	for name, c := range map[string]struct {
		base, target []byte
		want         int
	}{
		"changed":                     {one, two, 1},
		"unchanged":                   {one, one, 0},
		"beside an unchanged one":     {slices.Concat(one, ukiWithInitrd(t, 3)), slices.Concat(one, two), 1},
		"of another encoder":          {one, foreign, 0},
		"from another encoder":        {foreign, two, 0},
		"beside one of that encoder":  {one, slices.Concat(foreign, two), 1},
		"truncated before its digest": {one, two[:len(two)-len("signature")-1], 0},
	} {
		ofBase, ofTarget, err := delta.FindFrames(c.base, c.target)
		if err != nil || len(ofBase) != c.want || len(ofTarget) != c.want || c.want > 0 && len(ofTarget[0].Inner) != 1 {
			t.Errorf("%s: got %+v and %+v: %v", name, ofBase, ofTarget, err)
		}
	}
}

func TestFramesHaveLimits(t *testing.T) {
	for _, frames := range []string{
		`{"gap":-1,"packed":1,"size":1}`,
		`{"packed":2,"size":1}`,
		strings.Repeat(`{"packed":1,"size":1},`, 16) + `{"packed":1,"size":1}`,
		`{"packed":1,"size":400000000},{"packed":1,"size":400000000}`,
		`{"packed":1,"size":400000000,"inner":[{"packed":1,"size":100000000}]}`,
		`{"packed":1,"size":9,"inner":[{"packed":1,"size":10}]}`,
		`{"packed":1,"size":9,"inner":[{"packed":1,"size":5,"inner":[{"packed":1,"size":1}]}]}`,
	} {
		for _, field := range []string{"frames", "baseFrames"} {
			if _, err := delta.ParseConfig([]byte(`{"schema":2,"` + field + `":[` + frames + `]}`)); err == nil {
				t.Errorf("%s is accepted in %s", frames, field)
			}
		}
	}
}

// FuzzFrames checks that a host accepts what was found, and that it expands to the stated size.
func FuzzFrames(f *testing.F) {
	base := ukiWithInitrd(f, 2)
	f.Add(ukiWithInitrd(f, 1))
	f.Add([]byte{0x28, 0xb5, 0x2f, 0xfd, 0, 0, 1, 0, 0})
	f.Fuzz(func(t *testing.T, uki []byte) {
		_, frames, err := delta.FindFrames(base, uki)
		if err != nil {
			t.Fatal(err)
		}
		text, _ := json.Marshal(delta.Config{Schema: delta.Sparse, Frames: frames})
		if _, err := delta.ParseConfig(text); err != nil {
			t.Error(err)
		}
		var expanded bytes.Buffer
		err = frames.Expand(&expanded, bytes.NewReader(uki))
		if want := int64(len(uki)) + frames.Growth(); err != nil || int64(expanded.Len()) != want {
			t.Errorf("got %d bytes, want %d: %v", expanded.Len(), want, err)
		}
	})
}
