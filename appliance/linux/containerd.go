package linux

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"roost/images"
	"roost/images/subprocess"
)

// Labels of the container images that a release includes. containerd makes an image's name durable at once, but not
// its unpacked files, so after a power loss an image may exist with empty files. An image therefore counts as present
// only with completeLabel, which is set after its files are synced. pinLabel protects it from the kubelet's garbage
// collection.
const (
	completeLabel = "roost/whole" // frozen: stored in containerd
	pinLabel      = "io.cri-containerd.pinned"
	imagesDir     = "var/lib/containerd"
)

// Containers returns the names of the release's container images that are completely imported for Kubernetes. It runs
// ctr, because containerd has no lightweight Go client.
func (m Machine) Containers(ctx context.Context) ([]string, error) {
	out, err := m.ctr(ctx, "images", "ls", "-q", `labels."`+completeLabel+`"==yes`)
	if err != nil {
		return nil, err
	}
	return strings.Fields(out), nil
}

// ImportContainers imports OCI archives that contain the named images. It first removes existing copies with their
// files, which a power loss may have left incomplete. It is safe to interrupt at any point.
func (m Machine) ImportContainers(ctx context.Context, archives, names []string) error {
	table, err := m.ctr(ctx, "images", "ls")
	if err != nil {
		return err
	}
	if old := sameImages(table, names); len(old) > 0 {
		if _, err := m.ctr(ctx, append([]string{"images", "rm", "--sync"}, old...)...); err != nil {
			return err
		}
	}
	if err := m.commitIngest(ctx); err != nil {
		return err
	}
	for _, archive := range archives {
		if _, err := m.ctr(ctx, "images", "import", archive); err != nil {
			return err
		}
	}
	if err := m.syncFiles(imagesDir); err != nil {
		return err
	}
	for _, name := range names {
		if _, err := m.ctr(ctx, "images", "label", name, completeLabel+"=yes", pinLabel+"=pinned"); err != nil {
			return err
		}
	}
	return nil
}

// commitIngest clears what an interrupted import has left in [images.IndexIngest].
func (m Machine) commitIngest(ctx context.Context) error {
	input, err := os.Open(m.path(images.IngestInput))
	if err != nil {
		return fmt.Errorf("cannot import container images: %w", err)
	}
	defer input.Close()
	_, err = runCtr(ctx, input, "content", "ingest", images.IndexIngest)
	return err
}

// UnpinContainers leaves images to the kubelet's garbage collection. They no longer count as present, so a release that
// includes one of them imports and pins it again.
func (m Machine) UnpinContainers(ctx context.Context, names []string) error {
	for _, name := range names {
		if _, err := m.ctr(ctx, "images", "label", name, completeLabel+"=", pinLabel+"="); err != nil {
			return err
		}
	}
	return nil
}

// sameImages returns all names of the images that have one of names. The CRI plugin adds a name by digest to each
// image, and the files remain while any name does. table is the output of ctr images ls: name, type, digest and more.
func sameImages(table string, names []string) (all []string) {
	digests := map[string]bool{}
	for _, collect := range []bool{true, false} {
		for line := range strings.Lines(table) {
			f := strings.Fields(line)
			switch {
			case len(f) < 3 || !strings.HasPrefix(f[2], "sha256:"):
			case collect && slices.Contains(names, f[0]):
				digests[f[2]] = true
			case !collect && digests[f[2]]:
				all = append(all, f[0])
			}
		}
	}
	return all
}

// syncFiles syncs the file system that contains dir.
func (m Machine) syncFiles(dir string) error {
	f, err := os.Open(m.path(dir))
	if err != nil {
		return fmt.Errorf("cannot sync container images: %w", err)
	}
	defer f.Close()
	if err := unix.Syncfs(int(f.Fd())); err != nil {
		return fmt.Errorf("cannot sync container images: %w", err)
	}
	return nil
}

func (m Machine) ctr(ctx context.Context, args ...string) (string, error) {
	return runCtr(ctx, nil, args...)
}

func runCtr(ctx context.Context, input io.Reader, args ...string) (string, error) {
	command := exec.CommandContext(ctx, "ctr", append([]string{"--namespace", "k8s.io"}, args...)...)
	command.Stdin = input
	out, err := subprocess.Output(command)
	if err != nil {
		return "", fmt.Errorf("cannot call the container runtime: %w", err)
	}
	return string(out), nil
}

// SnapshotUsage returns the table of ctr snapshots usage: the key, the bytes and the inodes of each snapshot. The key
// of a container's writable layer is the container's ID.
func (m Machine) SnapshotUsage(ctx context.Context) (string, error) {
	return m.ctr(ctx, "snapshots", "usage", "-b")
}
