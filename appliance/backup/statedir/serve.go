package statedir

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const actionIdentify, actionRead, actionWrite = "identify", "read", "write"

// request is the start of the input of [Serve].
type request struct {
	Action, Path string
	ID           string // ID of a written directory
	Replace      bool
	Volumes      []string // directories at which service groups mount their volumes, which are other items
	GroupUnits   []string // units that only the site may stop and start
}

// Services are the programs that use a directory; [Systemd] implements it.
type Services interface {
	// Freeze freezes them, and Stop stops them, until Release. Stop fails if one of the units to spare is among them.
	Freeze(ctx context.Context, dir string) error
	Stop(ctx context.Context, dir string, spare []string) error
	Release() error
}

// Serve executes a request of [Host].
func Serve(ctx context.Context, services Services, in io.Reader, out io.Writer) error {
	var r request
	decoder := json.NewDecoder(in)
	if err := decoder.Decode(&r); err != nil {
		return fmt.Errorf("cannot read the request: %w", err)
	}
	switch r.Action {
	case actionIdentify:
		id, err := identify(r.Path)
		if err == nil {
			_, err = io.WriteString(out, id)
		}
		return err
	case actionRead:
		return save(ctx, services, r, out)
	case actionWrite:
		return restore(ctx, services, r, bufio.NewReader(io.MultiReader(decoder.Buffered(), in)))
	}
	return fmt.Errorf("cannot serve the request %.40q", r.Action)
}

// idAttribute returns the extended attribute with the ID of a directory. A service cannot change a trusted one, and
// only root has those. frozen: disks have it
func idAttribute() string {
	if os.Geteuid() != 0 {
		return "user.roost.item"
	}
	return "trusted.roost.item"
}

// identify returns the ID of a directory. It creates the directory of a group that has not used it yet.
func identify(path string) (string, error) {
	if err := os.MkdirAll(path, 0o755); err != nil {
		return "", err
	}
	fresh := fmt.Append(nil, time.Now().Unix(), "-", strings.ToLower(rand.Text()[:16]))
	err := unix.Setxattr(path, idAttribute(), fresh, unix.XATTR_CREATE)
	if err == nil {
		err = syncDisk(path)
	}
	if err != nil && !errors.Is(err, unix.EEXIST) {
		return "", fmt.Errorf("cannot give %s an ID: %w", path, err)
	}
	id := make([]byte, 64)
	n, err := unix.Getxattr(path, idAttribute(), id)
	if err != nil {
		return "", fmt.Errorf("cannot read the ID of %s: %w", path, err)
	}
	return string(id[:n]), nil
}

// syncDisk makes all changes of the file system of a directory durable.
func syncDisk(path string) error {
	dir, err := os.Open(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	return unix.Syncfs(int(dir.Fd()))
}
