package config

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"roost/appliance/linux"
	"roost/appliance/spec"
)

// Write writes the files of a configuration below root, including the image's templates. values are the template
// values that do not come from the configuration: id, site and controller.
func Write(root string, c *spec.Config, values map[string]string, log *slog.Logger) error {
	return errors.Join(writeFiles(root, c), writeTemplates(root, c, values, log))
}

// Update writes the files of a configuration on a running machine, and returns the units that must reread them.
// systemd-networkd is always included: it reconfigures only the interfaces whose files were replaced.
func Update(root string, c *spec.Config, values map[string]string, log *slog.Logger) (units []string, err error) {
	before := map[string]string{}
	for _, s := range services() {
		before[s.unit] = dropInOf(root, s)
	}
	if err := Write(root, c, values, log); err != nil {
		return nil, err
	}
	for _, s := range services() {
		if s.unit == Networkd || dropInOf(root, s) != before[s.unit] {
			units = append(units, s.unit)
		}
	}
	return units, nil
}

// dropInOf returns the generated settings of a service; empty if there are none.
func dropInOf(root string, s service) string {
	text, _ := os.ReadFile(filepath.Join(root, s.dir, "roost.conf"))
	return string(text)
}

// writeFiles replaces the files that differ, because some from the image or the initrd cannot be written in place.
// /etc is volatile, so an interrupted write is repeated at the next boot.
func writeFiles(root string, c *spec.Config) error {
	if err := c.Validate(); err != nil {
		return err
	}
	wanted := map[string]bool{}
	boot, _ := linux.Machine{Root: root}.Boot() // nil if it is unreadable
	for _, file := range Render(c) {
		if boot != nil && boot.Contained() { // a veth has no permanent address, and a bond would change its present one
			file.Text = strings.Replace(file.Text, "PermanentMACAddress="+boot.MAC+"\n", "Name="+boot.Interface+"\n", 1)
		}
		path := filepath.Join(root, file.Path)
		wanted[path] = true
		if isWritten(path, file) {
			continue
		}
		if err := linux.Replace(path, []byte(file.Text), fs.FileMode(file.Mode)); err != nil {
			return err
		}
	}
	return removeObsolete(root, wanted)
}

func isWritten(path string, file File) bool {
	info, err := os.Lstat(path)
	if err != nil || info.Mode() != fs.FileMode(file.Mode) {
		return false
	}
	text, err := os.ReadFile(path)
	return err == nil && string(text) == file.Text
}

// removeObsolete removes the network files of the previous configuration that are no longer wanted.
func removeObsolete(root string, wanted map[string]bool) error {
	for _, pattern := range optionalFiles() {
		found, err := filepath.Glob(filepath.Join(root, pattern))
		for _, path := range found {
			if !wanted[path] {
				err = errors.Join(err, os.Remove(path))
			}
		}
		if err != nil {
			return fmt.Errorf("cannot remove files of the previous configuration: %w", err)
		}
	}
	return nil
}
