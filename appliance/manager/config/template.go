package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"roost/appliance/linux"
	"roost/appliance/spec"
	"roost/images"
)

// writeTemplates renders the image's templates with the values of the machine and its site. A template with a missing
// value is skipped and logged, so only the services that need it fail to start.
func writeTemplates(root string, c *spec.Config, site map[string]string, log *slog.Logger) error {
	values := templateValues(c)
	maps.Copy(values, site)
	return eachTemplate(root, func(from, target string) {
		if err := writeTemplate(from, filepath.Join(root, target), values); err != nil {
			log.Error("cannot write a file of the image", "file", target, "error", err)
		}
	})
}

// templateValues returns the values for [images.TemplateNames] that come from a configuration.
func templateValues(c *spec.Config) map[string]string {
	values := map[string]string{
		"hostname": cmp.Or(c.Hostname, "roost"), "nameservers": strings.Join(c.DNS, ","),
		"timeservers": strings.Join(c.NTP, ","),
	}
	values["nameserver"], _, _ = strings.Cut(values["nameservers"], ",")
	values["timeserver"], _, _ = strings.Cut(values["timeservers"], ",")
	for _, i := range c.Flat().Interfaces {
		if len(i.Addresses) > 0 && values["address"] == "" {
			values["address"], _, _ = strings.Cut(i.Addresses[0], "/")
		}
	}
	return values
}

// eachTemplate calls visit with each template of the image and its target path.
func eachTemplate(root string, visit func(from, target string)) error {
	dir := filepath.Join(root, images.TemplatesPath)
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err == nil && !entry.IsDir() {
			visit(path, strings.TrimPrefix(path, dir))
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot read templates: %w", err)
	}
	return nil
}

// writeTemplate writes one file with the owner and mode of its template. An unchanged file is not rewritten, so that a
// path unit triggers only on real changes.
func writeTemplate(from, to string, values map[string]string) error {
	text, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	template, err := images.ParseTemplate(string(text))
	if err != nil {
		return err
	}
	filled, err := template.Expand(values)
	if err != nil {
		return err
	}
	if have, err := os.ReadFile(to); err == nil && bytes.Equal(have, []byte(filled)) {
		return nil
	}
	info, err := os.Stat(from)
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return errors.New("the file system reports no owner")
	}
	return linux.Replace(to, []byte(filled), info.Mode().Perm(), func(f *os.File) error {
		return f.Chown(int(owner.Uid), int(owner.Gid))
	})
}
