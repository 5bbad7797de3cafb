package delta

import (
	"bytes"
	"errors"
	"io"
	"slices"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
)

const (
	maxArchives = 16
	maxDrivers  = 1024      // inner frames of one archive
	maxExpanded = 512 << 20 // bytes in all frames of one UKI
	maxDriver   = 32 << 20  // bytes in an inner frame, which is compressed in memory
)

// Frames lists the zstd frames of a UKI that a patch describes by their content: archives of the initrd, and the
// drivers that are compressed individually in them.
type Frames []Frame

// Frame is one of [Frames].
type Frame struct {
	Gap    int64  `json:"gap"`    // bytes after the previous frame
	Packed int64  `json:"packed"` // bytes of the frame
	Size   int64  `json:"size"`   // bytes of its content, with the inner frames expanded
	Inner  Frames `json:"inner,omitempty"`
}

// Growth returns the number of bytes that [Frames.Expand] adds.
func (frames Frames) Growth() (size int64) {
	for _, f := range frames {
		size += f.Size - f.Packed
	}
	return size
}

// validate bounds the time, the memory and the disk space that the frames can make a host use.
func (frames Frames) validate() error {
	if len(frames) > maxArchives || !frames.fit(maxExpanded) {
		return errors.New("the frames exceed their limits")
	}
	for _, f := range frames {
		isTooLarge := func(driver Frame) bool { return driver.Size > maxDriver || len(driver.Inner) > 0 }
		if len(f.Inner) > maxDrivers || !f.Inner.fit(f.Size) || slices.ContainsFunc(f.Inner, isTooLarge) {
			return errors.New("the inner frames exceed their limits")
		}
	}
	return nil
}

func (frames Frames) fit(size int64) bool {
	for _, f := range frames {
		if f.Gap < 0 || f.Packed <= 0 || f.Packed > f.Size || f.Size > size {
			return false
		}
		size -= f.Size
	}
	return true
}

// Expand copies r to w, and replaces the frames with their content.
func (frames Frames) Expand(w io.Writer, r io.Reader) error {
	decoder, err := newFrameDecoder()
	if err != nil {
		return err
	}
	defer decoder.Close()
	return frames.convert(w, r, func(f Frame) error {
		if err := decoder.Reset(io.LimitReader(r, f.Packed)); err != nil {
			return err
		}
		return f.Inner.Expand(w, io.LimitReader(decoder, f.Size+1)) // the further byte reaches the frame's end
	})
}

func newFrameDecoder() (*zstd.Decoder, error) {
	return zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(frame.InitrdWindow),
		zstd.WithDecodeAllCapLimit(true))
}

// compressArchives is the inverse of [Frames.Expand].
func (frames Frames) compressArchives(w io.Writer, r io.Reader) error {
	return frames.convert(w, r, func(f Frame) error {
		archive, err := frame.NewArchiveWriter(w)
		if err != nil {
			return err
		}
		if err := f.Inner.compressDrivers(archive, io.LimitReader(r, f.Size)); err != nil {
			return err
		}
		return archive.Close()
	})
}

func (frames Frames) compressDrivers(w io.Writer, r io.Reader) error {
	encoder, err := frame.NewEncoder(1)
	if err != nil {
		return err
	}
	var content bytes.Buffer
	var packed []byte
	return frames.convert(w, r, func(f Frame) error {
		content.Reset()
		if _, err := io.CopyN(&content, r, f.Size); err != nil {
			return err
		}
		packed = encoder.EncodeAll(content.Bytes(), packed[:0])
		_, err := w.Write(packed)
		return err
	})
}

// convert copies the bytes around the frames, and calls each for a frame.
func (frames Frames) convert(w io.Writer, r io.Reader, each func(Frame) error) error {
	for _, f := range frames {
		_, err := io.CopyN(w, r, f.Gap)
		if err == nil {
			err = each(f)
		}
		if errors.Is(err, io.EOF) {
			return errors.New("a frame is beyond the end of the UKI")
		} else if err != nil {
			return err
		}
	}
	_, err := io.Copy(w, r)
	return err
}
