package main

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"debug/buildinfo"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"time"

	"roost/images/subprocess"
)

// architecture is the architecture of roost and of the images that it builds.
const architecture = runtime.GOARCH

const nativePlatform = "linux/" + architecture

// control is the package's control file. Packages that only the lab or individual verbs need are suggested.
const control = `Package: roost
Version: %s
Architecture: ` + architecture + `
Maintainer: Roost <roost@localhost>
Section: admin
Priority: optional
Installed-Size: %d
Depends: ca-certificates, uidmap
Suggests: ovmf, qemu-system-x86
Description: builds and runs an immutable operating system for the distributed edge
 Roost composes Debian packages and a kernel into one signed image with two
 slots, installs it on machines over the network, and updates them over the air.
 .
 This package has everything that a build needs, including the recipes and the
 programs of an image. The lab's virtual machines need the suggested packages.
`

// revision identifies the sources that a package is built from.
type revision struct {
	version string // version in Debian's format
	date    time.Time
}

// packageFile returns the path of a package of this revision in dir.
func (rev revision) packageFile(dir, name string) string {
	return filepath.Join(dir, name+"_"+rev.version+"_"+architecture+".deb")
}

// debPackage is a package that has been built.
type debPackage struct {
	revision
	file     string
	programs []string // cached copies of the programs for images that it contains
}

func (p debPackage) announce() {
	toApt := p.file
	if !filepath.IsAbs(toApt) {
		toApt = "./" + toApt // otherwise apt treats it as a package name
	}
	fmt.Printf("Made %s. Install it with: sudo apt install %s\n", p.file, toApt)
}

// makePackages builds the package roost in dir, and optionally roost-programs.
func makePackages(ctx context.Context, dir string, programs bool) error {
	p, err := makePackage(ctx, dir, "")
	if err != nil {
		return err
	}
	p.announce()
	if !programs {
		return nil
	}
	p, err = makePrograms(ctx, dir, p.revision)
	if err != nil {
		return fmt.Errorf("%w; roost itself does not need this second package", err)
	}
	p.announce()
	return nil
}

// makePackage builds the package roost in dir. The version defaults to that of the sources.
func makePackage(ctx context.Context, dir, version string) (p debPackage, err error) {
	tree, err := os.MkdirTemp("", "roost-deb-")
	if err != nil {
		return p, err
	}
	defer os.RemoveAll(tree)
	if err := os.Chmod(tree, 0o755); err != nil {
		return p, err
	}
	programs, err := makeTree(ctx, filepath.Join(tree, "usr"), "share/zsh/vendor-completions")
	if err != nil {
		return p, err
	}
	info, err := buildinfo.ReadFile(filepath.Join(tree, "usr/bin/roost"))
	if err != nil {
		return p, err
	}
	rev := revision{cmp.Or(version, debianVersion(info.Main.Version)), commitTime(info)}
	if err := errors.Join(
		addMetadata(tree, rev.version, rev.date, programs),
		compressManPages(tree),
		write(tree, "usr/share/roost/apparmor", []byte(appArmor)),
		write(tree, "usr/lib/systemd/system/roost-hub.service", []byte(hubUnit)),
	); err != nil {
		return p, err
	}
	size, err := installedSize(tree)
	if err != nil {
		return p, err
	}
	text := fmt.Appendf(nil, control, rev.version, size)
	if err := errors.Join(write(tree, "DEBIAN/control", text), addScripts(tree)); err != nil {
		return p, err
	}
	return debPackage{rev, rev.packageFile(dir, "roost"), programs[1:]}, packTree(ctx, tree, dir, "roost", rev)
}

// packTree builds a package from tree and writes it to dir.
func packTree(ctx context.Context, tree, dir, name string, rev revision, flags ...string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	file := rev.packageFile(dir, name)
	cmd := exec.CommandContext(ctx, "dpkg-deb", append(flags, "--root-owner-group", "--build", tree, file)...)
	cmd.Env = append(os.Environ(), fmt.Sprintf("SOURCE_DATE_EPOCH=%d", rev.date.Unix()))
	if err := subprocess.Run(cmd); err != nil {
		return fmt.Errorf("cannot build %s: %w", file, err)
	}
	return nil
}

// addScripts adds the maintainer scripts (deb-postinst(5), deb-postrm(5)).
func addScripts(tree string) error {
	for name, text := range map[string]string{"postinst": postinst, "postrm": postrm} {
		script := filepath.Join(tree, "DEBIAN", name)
		if err := errors.Join(os.WriteFile(script, []byte(text), 0o755), os.Chmod(script, 0o755)); err != nil {
			return err
		}
	}
	return nil
}

// debianVersion converts Go's build version to a Debian version: v1.2.3 becomes 1.2.3, and prereleases sort before it.
func debianVersion(version string) string {
	if !strings.HasPrefix(version, "v") {
		return "0.0.0~0devel" // sources outside version control sort before any other version
	}
	return strings.Replace(version[1:], "-", "~", 1)
}

// commitTime returns the commit time of the sources, so that the package is reproducible.
func commitTime(info *debug.BuildInfo) time.Time {
	for _, s := range info.Settings {
		if t, err := time.Parse(time.RFC3339, s.Value); s.Key == "vcs.time" && err == nil {
			return t
		}
	}
	return time.Unix(0, 0)
}

// addMetadata adds the changelog and the copyright file.
func addMetadata(tree, version string, date time.Time, programs []string) error {
	changes := fmt.Sprintf(
		"roost (%s) unstable; urgency=medium\n\n  * Built from the sources of that version.\n\n -- Roost <roost@localhost>  %s\n",
		version,
		date.UTC().Format(time.RFC1123Z),
	)
	packed, err := compressed([]byte(changes))
	if err != nil {
		return err
	}
	terms, err := licenses(programs)
	if err != nil {
		return err
	}
	return errors.Join(
		write(tree, "usr/share/doc/roost/changelog.gz", packed),
		write(tree, "usr/share/doc/roost/copyright", terms),
	)
}

func compressManPages(tree string) error {
	pages, err := filepath.Glob(filepath.Join(tree, "usr/share/man/man1/*.1"))
	if err != nil {
		return err
	}
	for _, page := range pages {
		text, err := os.ReadFile(page)
		if err != nil {
			return err
		}
		packed, err := compressed(text)
		if err != nil {
			return err
		}
		if err := errors.Join(os.WriteFile(page+".gz", packed, 0o644), os.Remove(page)); err != nil {
			return err
		}
	}
	return nil
}

// compressed compresses text like gzip -9n, without a name or timestamp.
func compressed(text []byte) ([]byte, error) {
	var b bytes.Buffer
	w, err := gzip.NewWriterLevel(&b, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}

// installedSize returns the size of the files in KiB.
func installedSize(tree string) (size int64, err error) {
	err = filepath.WalkDir(tree, func(_ string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err == nil && info.Mode().IsRegular() {
			size += (info.Size() + 1023) / 1024
		}
		return err
	})
	return size, err
}

func write(tree, name string, text []byte) error {
	file := filepath.Join(tree, name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, text, 0o644)
}
