// Package filesystem has the file operations that differ between Linux, macOS and Windows.
//
// Promises: a new file or directory whose mode gives no access to group and others is private from its creation on.
// Windows ignores modes, so it gets an access control list there. A file from this package can be renamed and removed
// while it is open. A lock is advisory, and ends when its file is closed or its process exits.
//
// Rejected: restricting a file after its creation, as github.com/hectane/go-acl does, because another user may have
// opened it by then; github.com/gofrs/flock, which locks a path and not an open file.
package filesystem

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
)

// WriteFile is like [os.WriteFile]. An existing file keeps its permissions.
func WriteFile(name string, data []byte, perm fs.FileMode) error {
	f, err := OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, perm)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return cmp.Or(err, f.Close())
}

// ConfigDir returns the user's configuration directory: $XDG_CONFIG_HOME, or else ~/.config. The default on Windows is
// %LocalAppData%, because a roaming profile would copy the keys in %AppData% to a server.
func ConfigDir() (string, error) {
	switch dir := os.Getenv("XDG_CONFIG_HOME"); {
	case filepath.IsAbs(dir):
		return dir, nil
	case runtime.GOOS == "windows":
		return os.UserCacheDir()
	case runtime.GOOS == "darwin":
		home, err := os.UserHomeDir()
		return filepath.Join(home, ".config"), err
	}
	return os.UserConfigDir()
}
