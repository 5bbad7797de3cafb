package scenario

import (
	"os"
	"path/filepath"
	"strings"
)

// SourcesVariable has the digest of the product's sources. Saved state is valid only for the same digest.
const SourcesVariable = "ROOST_SOURCES"

// SavedDir returns the directory in which a scenario keeps its state between parts.
func SavedDir(name string) (string, error) {
	cache, err := os.UserCacheDir()
	return filepath.Join(cache, "roost-saved", name), err
}

// MarkSaved records the part after which a scenario's state was saved.
func MarkSaved(name, sources, part string) error {
	dir, err := SavedDir(name)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, "part"), []byte(part+" "+sources), 0o644)
}

// SavedPart returns the part that [MarkSaved] has recorded for these sources, or "".
func SavedPart(name, sources string) string {
	dir, _ := SavedDir(name) // without the directory or the file, nothing was saved
	text, _ := os.ReadFile(filepath.Join(dir, "part"))
	if part, found := strings.CutSuffix(string(text), " "+sources); found {
		return part
	}
	return ""
}
