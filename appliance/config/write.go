package config

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Write writes the files of a configuration below root, those of the image's components among them. The values are what
// templates of the image may hold beside those of the configuration: id, site, controller.
func Write(root string, c *spec.Config, values map[string]string, log *slog.Logger) error {
	return errors.Join(writeFiles(root, c), writeTemplates(root, c, values, log))
}

// writeFiles replaces files: some of the image, and those that the initrd wrote, cannot be written to. /etc is
// volatile, so an interrupted write is repeated at the next boot.
func writeFiles(root string, c *spec.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	wanted := map[string]bool{}
	for _, file := range Render(c) {
		path := filepath.Join(root, file.Path)
		wanted[path] = true
		if err := linux.Replace(path, []byte(file.Text), fs.FileMode(file.Mode)); err != nil {
			return err
		}
	}
	return removeFormer(root, wanted)
}

// removeFormer removes network files of the configuration before that this one does not have.
func removeFormer(root string, wanted map[string]bool) error {
	for _, pattern := range optional() {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		for _, path := range found {
			if !wanted[path] {
				err = errors.Join(err, os.Remove(path))
			}
		}
		if err != nil {
			return fmt.Errorf("cannot remove files of the configuration before: %w", err)
		}
	}
	return nil
}
