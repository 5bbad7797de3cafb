package kit

import (
	"errors"
	"os"
	"path/filepath"
)

// Suffix ends the name of a kit's file.
const Suffix = ".kit"

// ReadFile returns the content of a recovery kit, or nil if path is none. Other readers report why.
func ReadFile(path string) []byte {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || info.Size() > MaxSize {
		return nil
	}
	text, _ := os.ReadFile(path)
	if _, err := ReadLabel(text); errors.Is(err, ErrNotKit) {
		return nil
	}
	return text
}

// IsFile reports whether a path names a recovery kit, or is meant to.
func IsFile(path string) bool { return filepath.Ext(path) == ".kit" || ReadFile(path) != nil }
