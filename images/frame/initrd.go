package frame

import (
	"io"

	"github.com/klauspost/compress/zstd"
)

// InitrdWindow is the largest window of a frame in an initrd, in bytes.
const InitrdWindow = 8 << 20

// NewArchiveWriter compresses an archive of an initrd into a single frame, because the kernel treats each frame as a
// separate archive. A host that applies a delta must reproduce its output.
func NewArchiveWriter(w io.Writer) (io.WriteCloser, error) {
	// The best level takes ten times as long and saves a tenth of the size.
	encoder, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedDefault), zstd.WithWindowSize(InitrdWindow),
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderCRC(true))
	return struct{ io.WriteCloser }{encoder}, err // the encoder's ReadFrom would end a block early
}
