// Package cloudimage builds the disk of an ordinary Debian 13 guest for OpenStack: GPT, UEFI, GRUB, the cloud kernel
// with an initramfs, cloud-init, the QEMU guest agent and sshd.
//
// The image has no password and no key, so a login proves that the config drive or the metadata service works. Its
// timeouts suit a guest that is nested in an emulated hypervisor, where it is up to 40 times slower.
//
// Rejected: Debian's own cloud images (tests need only a package mirror), and grub-install on a loop device (the
// computer's kernel may not support FAT).
package cloudimage

import (
	"context"
	"crypto/sha256"
	_ "embed" // of the script
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"

	"roost/builder/archive"
	"roost/builder/distribution"
	"roost/images/filesystem"
	"roost/recipes"
)

// User receives the VM's key pair, and may use sudo.
const User = "debian"

//go:embed build.sh
var script string

// Build returns the path of the raw image, which the caller must not modify. The image stays in the user's cache, and
// only a change of build.sh builds it again; newer packages do not. A build needs root, and logs to out.
func Build(ctx context.Context, out io.Writer) (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", err
	}
	image := filepath.Join(cache, "roost-cloudimage", fmt.Sprintf("%.8x.raw", sha256.Sum256([]byte(script))))
	if err := Make(ctx, image, script, out); err != nil {
		return "", fmt.Errorf("cannot build the cloud image: %w", err)
	}
	return image, nil
}

// Make runs a shell script unless target exists. The script writes the file or directory $1, which then becomes target,
// and gets args as further arguments. Its working directory is temporary, and has a sources.list for mmdebstrap.
// Concurrent calls wait for the first, because the tests of several packages may need the same target.
func Make(ctx context.Context, target, script string, out io.Writer, args ...string) error {
	if err := os.MkdirAll(filepath.Dir(target), 0o755); err != nil {
		return err
	}
	parent, err := os.Open(filepath.Dir(target))
	if err != nil {
		return err
	}
	defer filesystem.Unlock(parent)
	if err := filesystem.Lock(parent); err != nil {
		return err
	}
	if _, err := os.Stat(target); err == nil {
		return nil
	}
	dir, err := os.MkdirTemp("", "cloudimage")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	partial := target + "." + filepath.Base(dir)
	defer os.RemoveAll(partial)
	// apt reads the directory as an unprivileged user.
	if err := errors.Join(os.Chmod(dir, 0o755), writeSources(dir)); err != nil {
		return err
	}
	// With these namespaces, an interrupted mmdebstrap leaves no processes and no mounts.
	cmd := exec.CommandContext(ctx, "unshare", "--pid", "--kill-child", "--mount-proc",
		"sh", "-c", script, "build.sh", partial)
	cmd.Args = append(cmd.Args, args...)
	cmd.Dir = dir
	cmd.Stdout = out
	cmd.Stderr = out
	if err := cmd.Run(); err != nil {
		return err
	}
	return os.Rename(partial, target)
}

// writeSources writes a sources.list with the mirror and the archive key that roost build uses.
func writeSources(dir string) error {
	mirror, err := archive.FindMirror(distribution.Named("debian"), "", os.Getenv, os.DirFS("/"))
	if err != nil {
		return err
	}
	key, err := fs.ReadFile(recipes.FS(), "keys/debian-trixie.asc")
	if err != nil {
		return err
	}
	keyFile := filepath.Join(dir, "debian.asc")
	sources := fmt.Appendf(nil, "deb [signed-by=%s] %s trixie main\n", keyFile, mirror.Main[0])
	return errors.Join(os.WriteFile(keyFile, key, 0o644),
		os.WriteFile(filepath.Join(dir, "sources.list"), sources, 0o644))
}
