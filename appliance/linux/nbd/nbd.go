// Package nbd is a client and a read-only server of the Network Block Device protocol (doc/proto.md in
// NetworkBlockDevice/nbd), whose peer is QEMU. Each has one request in flight, and needs no kernel module.
package nbd

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"
)

const (
	greeting     = "NBDMAGICIHAVEOPT"
	exportOption = "\x00\x00\x00\x03IHAVEOPT\x00\x00\x00\x01" // fixed newstyle, no zeroes; the name follows
	requestMagic = 0x25609513
	replyMagic   = 0x67446698
	timeout      = 5 * time.Minute

	commandRead, commandWrite, commandFlush = 0, 1, 3
)

// ErrRefused reports that the server has responded with an error.
var ErrRefused = errors.New("QEMU reports an I/O error")

// Disk is an export. It is not safe for concurrent use.
type Disk struct {
	Size int64 // bytes
	conn net.Conn
}

// Open selects an export of a new connection. The caller closes that.
func Open(conn net.Conn, export string) (*Disk, error) {
	d := &Disk{conn: conn}
	reply := make([]byte, len(greeting)+2)
	if err := d.exchange(nil, reply); err != nil {
		return nil, err
	}
	if string(reply[:len(greeting)]) != greeting {
		return nil, errors.New("it sent an unknown greeting")
	}
	request := binary.BigEndian.AppendUint32([]byte(exportOption), uint32(len(export)))
	err := d.exchange(append(request, export...), reply[:10]) // size and flags
	d.Size = int64(binary.BigEndian.Uint64(reply))
	return d, err
}

func (d *Disk) exchange(request, reply []byte) error {
	err := d.conn.SetDeadline(time.Now().Add(timeout))
	if err == nil && request != nil {
		_, err = d.conn.Write(request)
	}
	if err == nil {
		_, err = io.ReadFull(d.conn, reply)
	}
	if err != nil { // not wrapped, because an EOF is not the end of the disk
		return fmt.Errorf("QEMU has stopped serving the disk: %v", err)
	}
	return nil
}

func (d *Disk) call(command uint16, p []byte, offset int64) (int, error) {
	request := make([]byte, 28)
	reply := make([]byte, 16)
	binary.BigEndian.PutUint32(request, requestMagic)
	binary.BigEndian.PutUint16(request[6:], command)
	binary.BigEndian.PutUint64(request[16:], uint64(offset))
	binary.BigEndian.PutUint32(request[24:], uint32(len(p)))
	if command == commandWrite {
		request = append(request, p...)
	}
	if err := d.exchange(request, reply); err != nil {
		return 0, err
	}
	if binary.BigEndian.Uint32(reply) != replyMagic || binary.BigEndian.Uint32(reply[4:]) != 0 {
		return 0, fmt.Errorf("%w at byte %d", ErrRefused, offset)
	}
	if command == commandRead {
		if err := d.exchange(nil, p); err != nil {
			return 0, err
		}
	}
	return len(p), nil
}

// ReadAt reads up to 32 MiB, which must be within the disk.
func (d *Disk) ReadAt(p []byte, offset int64) (int, error) { return d.call(commandRead, p, offset) }

// WriteAt writes up to 32 MiB, which must be within the disk.
func (d *Disk) WriteAt(p []byte, offset int64) (int, error) { return d.call(commandWrite, p, offset) }

// Flush makes the writes durable.
func (d *Disk) Flush() error {
	_, err := d.call(commandFlush, nil, 0)
	return err
}
