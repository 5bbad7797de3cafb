package linux

import (
	"errors"
	"os"
	"path/filepath"
)

// Directories and files of Roost on a machine, below its root.
const (
	StateDir    = "var/lib/roost"
	IdentityDir = StateDir + "/identity"
	ControlDir  = StateDir + "/control"

	ReleaseKeysFile = "usr/lib/roost/trust/release.pub"
	sitePinsFile    = "usr/lib/roost/trust/sites"
)

// Files that an installer leaves for the daemon.
const (
	ConfigFile = "config.json" // in StateDir: the last committed configuration
	GatesFile  = "gates.json"  // in StateDir: the health gates of the first release
	// FoundFile lies in ControlDir where an installer made a controller, until its site is on record. Without it a
	// missing store is a lost one.
	FoundFile = "found"
)

// Exists reports whether a path names something.
func Exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// ReadOnly is a directory that the daemon may be writing to meanwhile.
type ReadOnly string

// Read returns a file.
func (dir ReadOnly) Read(name string) ([]byte, error) {
	return os.ReadFile(filepath.Join(string(dir), name))
}

// Write refuses.
func (dir ReadOnly) Write(string, []byte) error { return errors.ErrUnsupported }
