package guard

import (
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"roost/appliance/linux"
)

// The daemon and the guard communicate through files in memory, so that either can restart without the other.
const (
	Dir        = "/run/roost/guard"
	ConfigFile = "config.json" // a [Config]; the daemon writes it
	StatusFile = "status.json" // an [api.GuardStatus]; the guard writes it
)

// Files are those of the host whose root directory is Root.
type Files struct{ Root string }

// Path returns the path of a file.
func (f Files) Path(name string) string { return filepath.Join(f.Root, Dir, name) }

// Read decodes a file, unless it is missing.
func (f Files) Read(name string, v any) error {
	b, err := os.ReadFile(f.Path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return json.Unmarshal(b, v)
}

// Write replaces a file atomically.
func (f Files) Write(name string, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return linux.Replace(f.Path(name), b, 0o600)
}
