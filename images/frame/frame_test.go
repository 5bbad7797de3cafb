package frame_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"testing"
	"testing/iotest"

	"roost/images"
	"roost/images/frame"
)

// TestFingerprint fails when an upgrade of the zstd library changes its output. Set Fingerprint to the new value, and
// note in CHANGELOG.md that the next push to a site sends the full image.
func TestFingerprint(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	plain := make([]byte, 0, 2*frame.Max)
	for len(plain) < frame.Max+frame.Min { // literals, and matches of many lengths and distances
		plain = append(plain, byte(random.Uint32()), byte(random.Uint32()%16))
		from := len(plain) - 1 - int(random.Uint32()>>(9+random.Uint32()%23))%len(plain)
		plain = append(plain, plain[from:min(len(plain), from+int(random.Uint32()%40))]...)
	}
	packed, err := io.ReadAll(frame.Compress(iotest.HalfReader(bytes.NewReader(plain))))
	if got := images.DigestOf(packed).Hex(); err != nil || got != frame.Fingerprint {
		t.Errorf("the fingerprint is %s, want %s (%v)", got, frame.Fingerprint, err)
	}
}

func TestCompressReportsErrors(t *testing.T) {
	broken := errors.New("broken")
	packed, err := io.ReadAll(frame.Compress(io.MultiReader(bytes.NewReader([]byte("x")), iotest.ErrReader(broken))))
	if len(packed) > 0 || !errors.Is(err, broken) {
		t.Errorf("got %d bytes, %v", len(packed), err)
	}
}
