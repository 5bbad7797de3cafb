package packer

import (
	"archive/tar"
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"roost/appliance/component/registry/pack"
	"roost/images/charset"
	"roost/images/userfile"
)

const maxChartContent = 100 << 20 // bytes after decompression, as in Helm

// Chart is a Helm chart. The caller closes it.
type Chart struct {
	pack.Chart
	Archive []byte // its files without times, modes and owners

	source  string            // directory or file that the user has named
	files   map[string][]byte // content by the path below the chart's directory
	scratch string            // temporary directory
	file    string            // copy of Archive in scratch
}

// ReadChart reads the directory or the archive of a chart. Helm decides which files of a directory belong to it.
func (h Helm) ReadChart(ctx context.Context, path string) (*Chart, error) {
	scratch, err := os.MkdirTemp("", "roost-chart-")
	if err != nil {
		return nil, err
	}
	c := &Chart{source: path, scratch: scratch, file: filepath.Join(scratch, "chart.tgz")}
	if err := c.load(ctx, h); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot read chart %s: %w", path, err), c.Close())
	}
	return c, nil
}

// Close removes the chart's temporary files.
func (c *Chart) Close() error { return os.RemoveAll(c.scratch) }

func (c *Chart) load(ctx context.Context, h Helm) error {
	path := c.source
	info, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("%w; name a directory or a .tgz file, which helm pull can download", errors.Unwrap(err))
	}
	if info.IsDir() {
		path, err = c.archiveDirectory(ctx, h)
		if err != nil {
			return err
		}
	}
	data, err := userfile.ReadAtMost(path, pack.MaxChart)
	if err != nil {
		return err
	}
	c.files, err = readArchive(data)
	if err != nil {
		return fmt.Errorf("it is not the archive of a chart: %w; name a directory, or a file from helm package", err)
	}
	c.Chart, err = readMetadata(c.files["Chart.yaml"])
	if err != nil {
		return err
	}
	c.Archive = writeArchive(c.Name, c.files)
	return os.WriteFile(c.file, c.Archive, 0o600)
}

func (c *Chart) archiveDirectory(ctx context.Context, h Helm) (string, error) {
	out := filepath.Join(c.scratch, "out")
	if _, err := h.run(ctx, nil, "package", "--destination="+out, "--", c.source); err != nil {
		return "", fmt.Errorf("%w%s", err, dependencyHint(c.source))
	}
	written, err := os.ReadDir(out)
	if err != nil || len(written) != 1 {
		return "", cmp.Or(err, errors.New("helm package has not written one file"))
	}
	return filepath.Join(out, written[0].Name()), nil
}

// dependencyHint returns the next step if a chart's directory has fewer subcharts than it needs.
func dependencyHint(dir string) string {
	var metadata struct{ Dependencies []struct{ Name string } }
	text, _ := userfile.Read(filepath.Join(dir, "Chart.yaml")) // Helm has reported what is wrong with it
	_ = userfile.UnmarshalYAML(text, &metadata)
	present, _ := os.ReadDir(filepath.Join(dir, "charts"))
	for _, d := range metadata.Dependencies {
		if !slices.ContainsFunc(present, func(e os.DirEntry) bool { return strings.HasPrefix(e.Name(), d.Name) }) {
			return "; run helm dependency build " + dir
		}
	}
	return ""
}

// Contains reports whether a file of this computer, other than the default values, has become a part of the chart.
func (c *Chart) Contains(file string) bool {
	target, err := os.Stat(file)
	if err != nil {
		return false
	}
	for name := range c.files {
		info, err := os.Stat(filepath.Join(c.source, filepath.FromSlash(name)))
		if err == nil && os.SameFile(info, target) && name != "values.yaml" {
			return true
		}
	}
	return false
}

// readArchive returns the files of a chart's archive, by their paths below its one directory.
func readArchive(data []byte) (map[string][]byte, error) {
	content, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	left := int64(maxChartContent)
	limited := io.LimitReader(content, 2*maxChartContent) // headers need space too
	for r := tar.NewReader(limited); ; {
		header, err := r.Next()
		if err == io.EOF {
			_, err = io.Copy(io.Discard, limited) // the checksum is at the end
			return files, err
		}
		if err != nil {
			return nil, err
		}
		_, name, _ := strings.Cut(strings.ReplaceAll(header.Name, `\`, "/"), "/")
		left -= header.Size
		switch {
		case header.Typeflag == tar.TypeDir || header.Typeflag == tar.TypeXGlobalHeader:
			continue
		case header.Typeflag != tar.TypeReg || name == "" || strings.HasSuffix(name, "/") || files[name] != nil:
			return nil, fmt.Errorf("its member %.200q is a link, repeated, or outside its directory", header.Name)
		case left < 0:
			return nil, fmt.Errorf("its files have more than %d MiB", maxChartContent>>20)
		}
		files[name], err = io.ReadAll(r)
		if err != nil {
			return nil, err
		}
	}
}

// writeArchive returns the same bytes for the same files.
func writeArchive(dir string, files map[string][]byte) []byte {
	var out bytes.Buffer
	compressor, _ := gzip.NewWriterLevel(&out, gzip.BestCompression) // the level is valid
	w := tar.NewWriter(compressor)
	for _, name := range slices.Sorted(maps.Keys(files)) { // the names are from a tar file, and the output is memory
		_ = w.WriteHeader(&tar.Header{Name: dir + "/" + name, Mode: 0o644, Size: int64(len(files[name]))})
		_, _ = w.Write(files[name])
	}
	_ = w.Close()
	_ = compressor.Close()
	return out.Bytes()
}

func readMetadata(text []byte) (pack.Chart, error) {
	var m struct {
		Name, Version string
		AppVersion    string `yaml:"appVersion"`
	}
	if text == nil {
		return pack.Chart{}, errors.New("it has no Chart.yaml; name a directory, or a file from helm package")
	}
	if err := userfile.UnmarshalYAML(charset.Decode(text), &m); err != nil {
		return pack.Chart{}, fmt.Errorf("cannot read its Chart.yaml: %w", err)
	}
	c := pack.Chart{Name: m.Name, Version: m.Version, AppVersion: m.AppVersion}
	return c, c.Check()
}
