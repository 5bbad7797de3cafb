// Package medium reads an installation medium: an ISO image with an EFI system partition, a signed release as an OCI
// archive, and an area for settings. Package media creates the image.
//
// A header at a fixed offset locates the three, so a file, a USB stick and a disc are read alike.
//
// Promises: nothing is mounted; it compiles for every system; truncation and damage are reported. Nothing here is
// authenticated: dm-verity and the release's signature do that.
//
// Rejected: a FAT partition for the settings, which desktops mount and modify; the GPT as the index, which Windows
// rewrites on a stick that is larger than the image.
package medium

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"roost/images"
)

const (
	// Dir is the directory, relative to the root, into which the initrd unpacks the medium that it booted from.
	Dir = "run/roost/medium"
	// SettingsSize is the size of the settings area in bytes.
	SettingsSize = 256 << 10
)

const (
	headerOffset  = 24 << 10 // offset in the system area of ISO 9660, after the GPT
	headerSize    = 4 << 10
	headerMagic   = "ROOST-MEDIUM-1\n"   // frozen: written media have it
	settingsMagic = "ROOST-SETTINGS-1\n" // frozen: written media have it
	publisher     = 32<<10 + 318         // offset of the publisher identifier (ECMA-119, 8.4.20)
)

var (
	// ErrForeign means that the data is not a medium of Roost.
	ErrForeign = errors.New("it is not an ISO image of Roost; create one with roost image iso")
	// ErrOld means that the image has no release archive.
	ErrOld = errors.New("this ISO image has no release to install; use one of Roost 0.4 or later")
)

// Extent is a range of the image, in bytes.
type Extent struct {
	Offset int64         `json:"offset"`
	Size   int64         `json:"size"`
	Digest images.Digest `json:"digest,omitempty"`
}

// Header describes a medium.
type Header struct {
	Release  string        `json:"release"` // name and version, such as "edge 1.0.0"
	RootHash string        `json:"rootHash"`
	Root     images.Digest `json:"root"`     // blob of the compressed root image
	Verity   images.Digest `json:"verity"`   // blob of the compressed verity data
	Expanded int64         `json:"expanded"` // bytes of both when decompressed
	Memory   int64         `json:"memory"`   // bytes of RAM that the release needs

	Size           int64  `json:"size"` // bytes of the entire image
	ESP            Extent `json:"esp"`
	Archive        Extent `json:"archive"` // its digest covers the names and digests of the members
	SettingsOffset int64  `json:"settingsOffset"`
}

// Medium is an open image.
type Medium struct {
	Header
	r io.ReaderAt
}

// Open reads the header of a file or device of size bytes. A device may be larger than its image.
func Open(r io.ReaderAt, size int64) (*Medium, error) {
	head := make([]byte, 34<<10)
	if _, err := io.NewSectionReader(r, 0, size).ReadAt(head, 0); err != nil && err != io.EOF {
		return nil, unreadable(err)
	}
	if !bytes.HasPrefix(head[headerOffset:], []byte(headerMagic)) {
		if bytes.HasPrefix(head[publisher:], []byte("ROOST")) {
			return nil, ErrOld
		}
		return nil, ErrForeign
	}
	m := &Medium{r: r}
	data, ok := unframe(headerMagic, head[headerOffset:][:headerSize])
	if !ok || json.Unmarshal(data, &m.Header) != nil || !m.valid() {
		return nil, damaged("its header is invalid")
	}
	if size < m.Size {
		return nil, fmt.Errorf("the medium is truncated: it has %d of %d bytes; %s", size, m.Size, rewrite)
	}
	return m, nil
}

func (h *Header) valid() bool {
	for _, e := range []Extent{h.ESP, h.Archive, {Offset: h.SettingsOffset, Size: SettingsSize}} {
		if e.Offset < headerOffset+headerSize || e.Offset > h.Size || e.Size < 0 || e.Size > h.Size-e.Offset {
			return false
		}
	}
	_, root := images.ParseDigest(string(h.Root))
	_, verity := images.ParseDigest(string(h.Verity))
	return root == nil && verity == nil
}

// Finish completes an image that has its ESP and archive. It writes h with their digests, and empty settings.
func Finish(f interface {
	io.ReaderAt
	io.WriterAt
}, h Header) (err error) {
	m := &Medium{h, f}
	h.ESP.Digest, err = copyDigest(io.Discard, m.read(h.ESP))
	if err != nil {
		return err
	}
	h.Archive.Digest, err = m.walk(discard)
	if err != nil {
		return err
	}
	data, err := json.Marshal(h)
	if err != nil {
		return err
	}
	_, header := f.WriteAt(frame(headerMagic, data), headerOffset)
	_, settings := f.WriteAt(frame(settingsMagic, nil), h.SettingsOffset)
	return cmp.Or(header, settings)
}

// Settings returns the settings that Copy wrote, or nil if there are none.
func (m *Medium) Settings() ([]byte, error) {
	area, err := io.ReadAll(m.read(Extent{Offset: m.SettingsOffset, Size: SettingsSize}))
	if err != nil {
		return nil, err
	}
	data, ok := unframe(settingsMagic, area)
	if !ok {
		return nil, damaged("its settings do not match their checksum")
	}
	return append([]byte(nil), data...), nil
}

// Copy writes the entire image sequentially, with these settings instead of its own. It does not verify the image.
func (m *Medium) Copy(w io.Writer, settings []byte) error {
	area := make([]byte, SettingsSize)
	if framed := frame(settingsMagic, settings); copy(area, framed) < len(framed) {
		return fmt.Errorf("the settings need %d bytes, but a medium has space for %d", len(framed), SettingsSize)
	}
	end := m.SettingsOffset + SettingsSize
	_, err := io.Copy(w, io.MultiReader(m.read(Extent{Size: m.SettingsOffset}), bytes.NewReader(area),
		m.read(Extent{Offset: end, Size: m.Size - end})))
	return err
}

// frame returns the magic, the length of data (32 bits, little-endian), its SHA-256 and data.
func frame(magic string, data []byte) []byte {
	sum := sha256.Sum256(data)
	return append(append(binary.LittleEndian.AppendUint32([]byte(magic), uint32(len(data))), sum[:]...), data...)
}

// unframe returns the data of the frame at the start of an entire area.
func unframe(magic string, area []byte) (data []byte, ok bool) {
	data = area[len(magic)+4+sha256.Size:]
	data = data[:min(binary.LittleEndian.Uint32(area[len(magic):]), uint32(len(data)))]
	return data, bytes.HasPrefix(area, frame(magic, data))
}

const rewrite = "download or write the image again"

func damaged(cause string) error {
	return fmt.Errorf("the medium is damaged or incomplete: %s; %s", cause, rewrite)
}

var errRead = errors.New("cannot read the medium")

func unreadable(err error) error {
	return fmt.Errorf("%w: %v; connect it again if it was removed, or use another one", errRead, err)
}
