package rootfs

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"time"
)

// Entry is a file, directory or other object of a root image.
type Entry struct {
	Path     string    // slashes, none leading; "." is the root directory
	Mode     uint32    // type and permissions as in stat(2)
	UID, GID uint32    //
	Time     time.Time // modification time, with nanosecond precision

	Target string // symbolic link target
	// hard link target; if set, all fields except Path are taken from that entry
	Link   string
	Major  uint32            // device number
	Minor  uint32            //
	Xattrs map[string]string // full names, such as security.capability

	Size int64                         // size of a regular file
	Open func() (io.ReadCloser, error) // yields exactly Size bytes; may be nil when Size is 0
	// content identifier, such as a digest; files with the same non-empty Content share blocks
	Content string
}

// File types in Mode (stat(2)).
const (
	TypeMask      = 0o170000
	TypeRegular   = 0o100000
	TypeDirectory = 0o040000
	TypeSymlink   = 0o120000
	TypeChar      = 0o020000
	TypeBlock     = 0o060000
	TypeFIFO      = 0o010000
	TypeSocket    = 0o140000
)

// MaxLabel is the maximum length of a label in bytes. The kernel requires a terminating NUL within the 16-byte field.
const MaxLabel = 15

// Options identifies an image. Equal entries and options produce equal bytes.
type Options struct {
	Label string    // label of at most MaxLabel bytes
	UUID  [16]byte  // file system UUID
	Time  time.Time // build time
}

// Layout of EROFS (Linux Documentation/filesystems/erofs.rst and fs/erofs/erofs_fs.h).
const (
	superOffset     = 1024
	erofsMagic      = 0xe0f5e1e2
	compatChecksum  = 1
	compatMTime     = 2
	unit            = 32 // inode alignment; an inode number is an offset in these units
	inodeSize       = 64 // extended inode
	unitsPerBlock   = blockSize / unit
	rootUnit        = 4 // number of the root directory's inode; 0 means "none" to some tools
	direntSize      = 12
	xattrHeaderSize = 12
	plain           = 0 // all data in blocks
	inline          = 2 // the last, partial block follows the inode
)

// Write writes an uncompressed EROFS image of the entries, in any order, to w, and returns its size in bytes. The
// image has 4096-byte blocks, with file data first and all metadata after it; file tails are inlined after their
// inodes. Write keeps the metadata and tails in memory (about 3 KiB per entry) and streams the rest.
func Write(w io.Writer, entries []Entry, o Options) (int64, error) {
	size, err := write(w, entries, o)
	if err != nil {
		return 0, fmt.Errorf("cannot write root image: %w", err)
	}
	return size, nil
}

func write(w io.Writer, entries []Entry, o Options) (int64, error) {
	if len(o.Label) > MaxLabel {
		return 0, fmt.Errorf("label %q is longer than %d bytes", o.Label, MaxLabel)
	}
	inodes, err := treeOf(entries)
	if err != nil {
		return 0, err
	}
	l, err := allocate(inodes)
	if err != nil {
		return 0, err
	}
	if l.blocks() < 2 || l.blocks() > 1<<32-1 {
		return 0, fmt.Errorf("%d blocks", l.blocks())
	}
	for _, n := range inodes {
		n.encode(l.meta[n.nid*unit:])
	}
	if _, err := w.Write(superblock(l, o, len(inodes))); err != nil {
		return 0, err
	}
	buffer := make([]byte, 256<<10)
	for _, n := range inodes {
		if err := n.stream(w, l, buffer); err != nil {
			return 0, fmt.Errorf("%s: %w", n.entry.Path, err)
		}
	}
	for _, n := range inodes { // tails of shared content
		if n.same != nil {
			copy(l.meta[n.tailAt():][:n.tail], l.meta[n.same.tailAt():])
		}
	}
	if _, err := w.Write(l.meta); err != nil {
		return 0, err
	}
	return l.blocks() * blockSize, nil
}

// layout describes the data and metadata areas of an image.
type layout struct {
	data int64  // blocks of file data, after the superblock's
	meta []byte // the metadata blocks; inodes are numbered from its start
}

func (l *layout) blocks() int64 { return 1 + l.data + int64(len(l.meta)/blockSize) }

// allocate assigns inode numbers and data blocks. The root directory comes first, because its number must fit in 16
// bits.
func allocate(inodes []*inode) (*layout, error) {
	free := make([][]int64, unitsPerBlock+1) // blocks by their free units
	blocks := int64(0)
	shared := map[string]*inode{}
	l := &layout{}
	for i, n := range inodes {
		limit := blockSize
		if i == 0 {
			limit -= rootUnit * unit
		}
		n.split(limit)
		need := (inodeSize + len(n.xattrs) + n.tail + unit - 1) / unit
		if need > unitsPerBlock {
			return nil, fmt.Errorf("%s: %d bytes of extended attributes are too many", n.entry.Path, len(n.xattrs))
		}
		available := need
		for available <= unitsPerBlock && len(free[available]) == 0 {
			available++
		}
		block := blocks
		if available > unitsPerBlock {
			available = unitsPerBlock
			blocks++
			if i == 0 {
				available -= rootUnit
			}
		} else {
			last := len(free[available]) - 1
			block = free[available][last]
			free[available] = free[available][:last]
		}
		n.nid = block*unitsPerBlock + int64(unitsPerBlock-available)
		free[available-need] = append(free[available-need], block)

		n.number = i + 1
		if key := n.entry.Content; key != "" && n.full > 0 && n.entry.Mode&TypeMask == TypeRegular {
			key = fmt.Sprint(n.full, n.tail > 0, key)
			n.same = shared[key]
			if n.same != nil {
				n.start = n.same.start
				continue
			}
			shared[key] = n
		}
		n.start = 1 + l.data
		l.data += n.full
	}
	l.meta = make([]byte, blocks*blockSize)
	for _, n := range inodes { // all inode numbers are assigned now
		if n.children != nil {
			n.fixed = n.directory()
		}
	}
	return l, nil
}

// superblock returns the first block.
func superblock(l *layout, o Options, inodes int) []byte {
	b := make([]byte, blockSize)
	s := b[superOffset:]
	le := binary.LittleEndian
	le.PutUint32(s[0:], erofsMagic)
	le.PutUint32(s[8:], compatChecksum|compatMTime)
	s[12] = 12 // log2 of the block size
	le.PutUint16(s[14:], rootUnit)
	le.PutUint64(s[16:], uint64(inodes))
	le.PutUint64(s[24:], uint64(o.Time.Unix()))
	le.PutUint32(s[32:], uint32(o.Time.Nanosecond()))
	le.PutUint32(s[36:], uint32(l.blocks()))
	le.PutUint32(s[40:], uint32(1+l.data)) // metadata
	copy(s[48:64], o.UUID[:])
	copy(s[64:80], o.Label)
	le.PutUint32(s[4:], ^crc32.Checksum(s, crc32.MakeTable(crc32.Castagnoli))) // over the rest of the block
	return b
}

// encode writes the inode, its attributes and, unless it is streamed, its tail.
func (n *inode) encode(b []byte) {
	e := n.entry
	le := binary.LittleEndian
	format := uint16(1) // extended
	if n.tail > 0 {
		format |= inline << 1
	}
	le.PutUint16(b[0:], format)
	if len(n.xattrs) > 0 {
		le.PutUint16(b[2:], uint16(1+(len(n.xattrs)-xattrHeaderSize)/4))
	}
	le.PutUint16(b[4:], uint16(e.Mode))
	le.PutUint64(b[8:], uint64(n.size))
	switch e.Mode & TypeMask {
	case TypeChar, TypeBlock:
		le.PutUint32(b[16:], e.Minor&0xff|e.Major<<8|(e.Minor&^0xff)<<12)
	default:
		if n.full > 0 {
			le.PutUint32(b[16:], uint32(n.start))
		}
	}
	le.PutUint32(b[20:], uint32(n.number))
	le.PutUint32(b[24:], e.UID)
	le.PutUint32(b[28:], e.GID)
	le.PutUint64(b[32:], uint64(e.Time.Unix()))
	le.PutUint32(b[40:], uint32(e.Time.Nanosecond()))
	le.PutUint32(b[44:], uint32(n.links))
	copy(b[inodeSize:], n.xattrs)
}

// stream writes the full blocks of n to w and its tail into the metadata.
func (n *inode) stream(w io.Writer, l *layout, buffer []byte) error {
	tail := l.meta[n.tailAt():][:n.tail]
	switch {
	case n.same != nil:
		return nil
	case n.fixed != nil:
		body := n.fixed[:len(n.fixed)-n.tail]
		copy(tail, n.fixed[len(body):])
		_, err := w.Write(append(body, make([]byte, n.full*blockSize-int64(len(body)))...))
		return err
	case n.size == 0:
		return nil
	case n.entry.Open == nil:
		return errors.New("no content given")
	}
	r, err := n.entry.Open()
	if err != nil {
		return err
	}
	err = n.copy(w, r, tail, buffer)
	return errors.Join(err, r.Close())
}

func (n *inode) copy(w io.Writer, r io.Reader, tail, buffer []byte) error {
	body := n.size - int64(len(tail))
	if copied, err := io.CopyBuffer(w, io.LimitReader(r, body), buffer); err != nil || copied < body {
		return fmt.Errorf("content ends after %d of %d bytes: %w", copied, n.size, cmpError(err, io.EOF))
	}
	if pad := n.full*blockSize - body; pad > 0 {
		if _, err := w.Write(make([]byte, pad)); err != nil {
			return err
		}
	}
	if _, err := io.ReadFull(r, tail); err != nil {
		return fmt.Errorf("content ends before %d bytes: %w", n.size, err)
	}
	if extra, err := r.Read(make([]byte, 1)); extra > 0 || err != nil && err != io.EOF {
		return errors.Join(fmt.Errorf("content is longer than %d bytes", n.size), err)
	}
	return nil
}
