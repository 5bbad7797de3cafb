package delta

import (
	"bytes"
	"iter"

	"github.com/klauspost/compress/zstd"

	"roost/images/frame"
)

// maxArchive is the size in bytes above which an archive stays compressed, which limits the memory of [FindFrames].
const maxArchive = 64 << 20

// FindFrames returns the frames to expand in two UKIs. It omits those that both have, and those that this program does
// not compress to the same bytes, such as the kernel's. It returns none if that leaves none of the base, whose hosts
// then probably have another encoder.
func FindFrames(base, target []byte) (ofBase, ofTarget Frames, err error) {
	f := &finder{archive: make([]byte, 0, maxArchive), driver: make([]byte, 0, maxDriver)}
	f.decoder, err = newFrameDecoder()
	if err != nil {
		return nil, nil, err
	}
	defer f.decoder.Close()
	f.encoder, err = frame.NewEncoder(1)
	if err != nil {
		return nil, nil, err
	}
	ofBase = f.archives(base, target)
	ofTarget = f.archives(target, base)
	if len(ofBase) == 0 || len(ofTarget) == 0 || ofBase.validate() != nil || ofTarget.validate() != nil {
		return nil, nil, nil
	}
	return ofBase, ofTarget, nil
}

type finder struct {
	decoder         *zstd.Decoder
	encoder         *zstd.Encoder
	archive, driver []byte // buffers, whose capacity limits the content of a frame
}

func (f *finder) archives(uki, other []byte) Frames {
	return f.find(uki, f.archive, func(packed, content []byte) (Frames, bool) {
		if bytes.Contains(other, packed) || !isArchive(packed, content) {
			return nil, false
		}
		return f.find(content, f.driver, func(packed, content []byte) (Frames, bool) {
			return nil, bytes.Equal(f.encoder.EncodeAll(content, nil), packed)
		}), true
	})
}

func isArchive(packed, content []byte) bool {
	var again bytes.Buffer
	err := Frames{{Size: int64(len(content))}}.compressArchives(&again, bytes.NewReader(content))
	return err == nil && bytes.Equal(again.Bytes(), packed)
}

// find returns the frames in data that choose accepts, with the inner frames that it returns.
func (f *finder) find(data, buffer []byte, choose func(packed, content []byte) (Frames, bool)) (frames Frames) {
	end := 0
	for offset, packed := range scan(data) {
		content, err := f.decoder.DecodeAll(packed, buffer)
		if err != nil || len(content) < len(packed) {
			continue
		}
		if inner, ok := choose(packed, content); ok {
			frames = append(frames, Frame{Gap: int64(offset - end), Packed: int64(len(packed)),
				Size: int64(len(content)) + inner.Growth(), Inner: inner})
			end = offset + len(packed)
		}
	}
	return frames
}

// scan yields the ranges of data that have the structure of a frame, with their offsets.
func scan(data []byte) iter.Seq2[int, []byte] {
	return func(yield func(int, []byte) bool) {
		for at := 0; ; {
			i := bytes.Index(data[at:], []byte{0x28, 0xb5, 0x2f, 0xfd})
			if i < 0 {
				return
			}
			at += i
			size := frameSize(data[at:])
			if size > 0 && !yield(at, data[at:at+size]) {
				return
			}
			at += max(size, 1)
		}
	}
}

// frameSize returns the size of the frame that data begins with, or 0. See RFC 8878, section 3.1.1.
func frameSize(data []byte) int {
	const rle, reserved, maxBlock = 1, 3, 128 << 10
	var header zstd.Header
	if header.Decode(data) != nil {
		return 0
	}
	at := header.HeaderSize
	for isLast := false; !isLast; {
		if at+3 > len(data) {
			return 0
		}
		block := int(data[at]) | int(data[at+1])<<8 | int(data[at+2])<<16
		isLast = block&1 == 1
		size := block >> 3
		switch kind := block >> 1 & 3; {
		case kind == reserved || size > maxBlock || size == 0 && !isLast:
			return 0
		case kind == rle:
			size = 1
		}
		at += 3 + size
	}
	if header.HasCheckSum {
		at += 4
	}
	if at > len(data) {
		return 0
	}
	return at
}
