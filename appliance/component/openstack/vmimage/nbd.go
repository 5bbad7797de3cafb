package vmimage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"
)

// Constants of the NBD protocol (doc/proto.md in NetworkBlockDevice/nbd).
const (
	nbdGreeting     = "NBDMAGICIHAVEOPT"
	nbdHandshake    = "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01\x00\x00\x00\x00" // fixed newstyle, no zeroes; export ""
	nbdRequestMagic = 0x25609513
	nbdReplyMagic   = 0x67446698
	nbdTimeout      = 5 * time.Minute
)

// disk reads the contents of an image from qemu-nbd. It is not safe for concurrent use.
type disk struct {
	conn net.Conn
	stop func() (stderr string)
}

// openDisk starts qemu-nbd for a file in the sandbox. It gets a listening socket, and exits with its only client.
func (im *Importer) openDisk(ctx context.Context, path, format string) (*disk, error) {
	address := &net.UnixAddr{Net: "unix", Name: im.Dir + "/nbd"}
	_ = os.Remove(address.Name) // left by a crash
	listener, err := net.ListenUnix("unix", address)
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	socket, err := listener.File()
	if err != nil {
		return nil, err
	}
	defer socket.Close()
	conn, err := net.DialUnix("unix", nil, address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	command := im.sandbox(ctx, path, "/bin/sh", "-c", `LISTEN_PID=$$ LISTEN_FDS=1 exec "$@" 3<&0 </dev/null`, "sh",
		"qemu-nbd", "--read-only", "--format="+format, path)
	var stderr head
	command.Stdin, command.Stderr = socket, &stderr
	d := &disk{conn: conn, stop: func() string {
		conn.Close()
		cancel()
		_ = command.Wait() // the client has the error
		return stderr.line(path)
	}}
	if err := command.Start(); err != nil {
		d.stop()
		return nil, fmt.Errorf("cannot run qemu-nbd: %w", err)
	}
	// Without these copies of the socket, the connection breaks if qemu-nbd fails to start.
	listener.Close()
	socket.Close()
	if err := d.handshake(); err != nil {
		return nil, fmt.Errorf("cannot run qemu-nbd: %w: %s", err, d.stop())
	}
	return d, nil
}

func (d *disk) handshake() error {
	greeting := make([]byte, len(nbdGreeting)+2)
	if err := d.exchange(nil, greeting); err != nil {
		return err
	}
	if string(greeting[:len(nbdGreeting)]) != nbdGreeting {
		return errors.New("it sent an unknown greeting")
	}
	return d.exchange([]byte(nbdHandshake), make([]byte, 10)) // size and flags
}

func (d *disk) exchange(request, reply []byte) error {
	err := d.conn.SetDeadline(time.Now().Add(nbdTimeout))
	if err == nil && request != nil {
		_, err = d.conn.Write(request)
	}
	if err == nil {
		_, err = io.ReadFull(d.conn, reply)
	}
	if err != nil { // not wrapped, because an EOF is not the end of the disk
		return fmt.Errorf("the conversion has stopped: %v", err)
	}
	return nil
}

// ReadAt reads up to 32 MiB, which must be within the disk.
func (d *disk) ReadAt(p []byte, offset int64) (int, error) {
	request, reply := make([]byte, 28), make([]byte, 16) // the command 0 is a read
	binary.BigEndian.PutUint32(request, nbdRequestMagic)
	binary.BigEndian.PutUint64(request[16:], uint64(offset))
	binary.BigEndian.PutUint32(request[24:], uint32(len(p)))
	if err := d.exchange(request, reply); err != nil {
		return 0, err
	}
	if binary.BigEndian.Uint32(reply) != nbdReplyMagic || binary.BigEndian.Uint32(reply[4:]) != 0 {
		return 0, refuse("the image is damaged or truncated: its disk is unreadable after %s", size(offset))
	}
	if err := d.exchange(nil, p); err != nil {
		return 0, err
	}
	return len(p), nil
}
