package vmimage

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"sync"
	"time"

	"roost/appliance/api"
)

// Volume writes to a volume of cinder in Ceph, through rbd import-diff (doc/dev/rbd-diff.rst in Ceph). From a pipe,
// that applies one record after the other. It is not safe for concurrent use.
type Volume struct {
	stream io.WriteCloser
	wait   func() error
}

// OpenVolume starts rbd for the volume with an ID. monitors is a value for mon_host, and user is the Ceph user of
// cinder. The caller closes the volume, also after ctx has ended.
func OpenVolume(ctx context.Context, monitors, user, key, id string) (*Volume, error) {
	command := exec.CommandContext(ctx, "rbd", "import-diff", "--conf=/dev/null", "--name="+user,
		"--mon-host="+monitors, "--keyring=/dev/null",
		"--rbd-cache=false", // rbd would ignore the errors of the last writes
		"--sparse-size=4M",  // otherwise it writes each 4 KiB between zeros separately
		"--no-progress", "-", "cinder/volume-"+id)
	command.Env = append(os.Environ(), "CEPH_ARGS=--key="+key) // every user can read the arguments
	var stderr head
	command.Stderr = &stderr
	stream, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	// At the end of its input, rbd releases the image. After a kill, cinder could not delete that for 30 seconds.
	command.Cancel = stream.Close
	command.WaitDelay = 10 * time.Second
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot run rbd: %w", err)
	}
	v := &Volume{stream: stream, wait: sync.OnceValue(func() error {
		stream.Close()
		if err := command.Wait(); err != nil {
			lines := strings.Split(strings.TrimSpace(string(stderr.text)), "\n")
			return fmt.Errorf("cannot write to Ceph: %s; see roost site status",
				api.Sanitize(cmp.Or(lines[len(lines)-1], err.Error()), 200))
		}
		return nil
	})}
	return v, v.send([]byte("rbd diff v1\n"))
}

func (v *Volume) send(p []byte) error {
	if _, err := v.stream.Write(p); err != nil {
		return cmp.Or(v.wait(), err)
	}
	return nil
}

// WriteAt queues a write. Its error may come from a later call, or from Close.
func (v *Volume) WriteAt(p []byte, offset int64) (int, error) {
	header := binary.LittleEndian.AppendUint64([]byte("w"), uint64(offset))
	if err := v.send(binary.LittleEndian.AppendUint64(header, uint64(len(p)))); err != nil {
		return 0, err
	}
	if err := v.send(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close returns nil once Ceph has all writes.
func (v *Volume) Close() error { return cmp.Or(v.send([]byte("e")), v.wait()) }
