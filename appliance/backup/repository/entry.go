package repository

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/kopia/kopia/repo/object"
)

// Types of an [Entry], as in st_mode of Linux.
const (
	TypeObject    = 0 // an object of a bucket
	TypeDirectory = 0o040000
	TypeFile      = 0o100000
	TypeSymlink   = 0o120000

	typeMask = 0o170000
)

// Entry is a file, a directory or an object of a tree. frozen: each line of [IndexFile] is one
type Entry struct {
	// Path is relative to the root, whose own is empty. That of a directory ends with a slash. An object's is its key.
	Path    Bytes    `json:"path"`
	Mode    uint32   `json:"mode,omitempty"` // st_mode
	UID     uint32   `json:"uid,omitempty"`
	GID     uint32   `json:"gid,omitempty"`
	Size    int64    `json:"size,omitempty"` // bytes of a file or an object
	ModTime [2]int64 `json:"mtime"`          // seconds and nanoseconds since 1970

	Target     Bytes       `json:"target,omitempty"`     // target of a symbolic link
	Device     uint64      `json:"device,omitempty"`     // st_rdev
	Inode      uint64      `json:"inode,omitempty"`      // only of a file with several hard links
	Attributes []Attribute `json:"attributes,omitempty"` // extended attributes, or headers of an object

	Version  string    `json:"version,omitempty"`  // differs whenever the content does
	Revision string    `json:"revision,omitempty"` // differs whenever the attributes do; empty: unknown
	Object   object.ID `json:"object,omitzero"`    // the content, in the repository
}

// Attribute is an extended attribute or a header.
type Attribute struct {
	Name  Bytes `json:"name"`
	Value Bytes `json:"value"`
}

// Type returns the type in the entry's mode.
func (e *Entry) Type() uint32 { return e.Mode & typeMask }

func (e *Entry) hasContent() bool { return e.Type() == TypeFile || e.Type() == TypeObject }

// Bytes is a string that need not be UTF-8. In JSON, invalid bytes and the percent sign are percent-encoded.
type Bytes string

// MarshalText implements [encoding.TextMarshaler].
func (b Bytes) MarshalText() (out []byte, _ error) {
	for rest := string(b); rest != ""; {
		r, size := utf8.DecodeRuneInString(rest)
		if r == '%' || r == utf8.RuneError && size == 1 {
			out = fmt.Appendf(out, "%%%02X", rest[0])
		} else {
			out = append(out, rest[:size]...)
		}
		rest = rest[size:]
	}
	return out, nil
}

// UnmarshalText implements [encoding.TextUnmarshaler].
func (b *Bytes) UnmarshalText(text []byte) error {
	decoded, err := url.PathUnescape(string(text))
	*b = Bytes(decoded)
	return err
}

// isName reports whether a part of a path can be the name of a file.
func isName(name string) bool {
	return name != "" && name != "." && name != ".." && len(name) <= 255 && !strings.ContainsAny(name, "/\x00")
}

// PortableName returns a part of a path, or a substitute if that is not UTF-8 or cannot be the name of a file.
func PortableName(name string) string {
	if isName(name) && utf8.ValidString(name) {
		return name
	}
	return fmt.Sprintf("%.200s~%.4x", url.PathEscape(name), sha256.Sum256([]byte(name)))
}
