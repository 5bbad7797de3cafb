// Package emulator unpacks Debian 13's QEMU, without installing it, on a host whose own QEMU is older. Emulated
// machines then boot in three quarters of the time.
package emulator

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"roost/appliance/lab"
	"roost/builder"
	"roost/builder/recipe"
	"roost/images/subprocess"
)

// wrapper runs QEMU with the unpacked libraries and firmware.
const wrapper = `#!/bin/sh
here=$(dirname "$0")/qemu/usr
export QEMU_MODULE_DIR="$here/lib/x86_64-linux-gnu/qemu"
exec "$here/lib64/ld-linux-x86-64.so.2" --library-path "$here/lib/x86_64-linux-gnu" "$here/bin/` + lab.Emulator + `" -L "$here/share/qemu" -L "$here/share/seabios" "$@"
`

//go:embed qemu.yaml
var files embed.FS

// Prepare writes [lab.Emulator] to dir, and its dependencies to dir/qemu. If the installed QEMU is recent enough, it
// removes them instead. It reports whether dir has a QEMU afterwards. work provides the builder that fetches the
// packages.
func Prepare(
	ctx context.Context, dir string, work func(do func(*builder.Builder) error) error,
) (unpacked bool, err error) {
	if !lab.Slow(ctx, filepath.Join("/usr/bin", lab.Emulator)) {
		return false, errors.Join(os.RemoveAll(filepath.Join(dir, lab.Emulator)),
			os.RemoveAll(filepath.Join(dir, "qemu")))
	}
	if exec.CommandContext(ctx, filepath.Join(dir, lab.Emulator), "--version").Run() == nil {
		return true, fixNested(filepath.Join(dir, "qemu", "usr", "bin", lab.Emulator)) // it may lack a newer patch
	}
	// The wrapper is written last, so that its presence implies a complete tree.
	if err := os.RemoveAll(filepath.Join(dir, lab.Emulator)); err != nil {
		return false, err
	}
	err = work(func(w *builder.Builder) error { return unpack(ctx, w, filepath.Join(dir, "qemu")) })
	if err != nil {
		return false, fmt.Errorf("cannot unpack QEMU: %w", err)
	}
	return true, os.WriteFile(filepath.Join(dir, lab.Emulator), []byte(wrapper), 0o755)
}

// unpack resolves and fetches the packages as for an image, and extracts them into dir, which it recreates.
func unpack(ctx context.Context, w *builder.Builder, dir string) error {
	r, err := recipe.Loader{FS: files, Shipped: w.Shipped}.Load("qemu.yaml")
	if err != nil {
		return err
	}
	packages, err := w.Resolve(ctx, r, nil)
	if err != nil {
		return err
	}
	if err := w.Fetch(ctx, r, packages); err != nil {
		return err
	}
	if err := os.RemoveAll(dir); err != nil {
		return err
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	list := slices.Collect(packages.Packages())
	w.Watch(builder.Event{Stage: "unpack", Begin: true, Text: fmt.Sprintf("%d packages", len(list))})
	for n, p := range list {
		w.Watch(builder.Event{Stage: "unpack", Text: fmt.Sprintf("%d of %d packages", n, len(list))})
		file, err := w.Cache.Blob(p.SHA256)
		if err != nil {
			return err
		}
		if err := subprocess.Run(exec.CommandContext(ctx, "dpkg-deb", "--extract", file, dir)); err != nil {
			return fmt.Errorf("package %s: %w", p.Name, err)
		}
	}
	w.Watch(builder.Event{Stage: "unpack", Done: true, Text: fmt.Sprintf("%d packages", len(list))})
	return fixNested(filepath.Join(dir, "usr", "bin", lab.Emulator))
}
