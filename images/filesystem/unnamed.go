package filesystem

import (
	"errors"
	"os"
)

// CreateUnnamed creates a temporary file in dir and removes its name, so that a crash leaves nothing behind.
func CreateUnnamed(dir string) (*os.File, error) {
	f, err := CreateTemp(dir, "roost")
	if err != nil {
		return nil, err
	}
	if err := os.Remove(f.Name()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
