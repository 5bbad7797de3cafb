package nbd

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
)

const (
	optionMagic, optionReplyMagic = 0x49484156454f5054, 0x3e889045565a9
	optionExportName              = 1
	replyUnsupported              = 1<<31 | 1

	flagFixedNewstyle, flagNoZeroes = 1, 2
	exportReadOnly                  = 1 | 2 // it has flags, and is read-only
	commandDisconnect               = 2
	errnoIO, errnoInvalid           = 5, 22

	maxOption  = 64 << 10 // bytes
	maxRequest = 32 << 20 // bytes
)

// Serve serves a disk for reading, under any name, until ctx ends. It then closes the listener.
func Serve(ctx context.Context, listener net.Listener, disk *io.SectionReader) {
	var clients sync.WaitGroup
	defer clients.Wait()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		clients.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(ctx, func() { conn.Close() })()
			_ = serve(conn, disk) // the client reports the closed connection
		})
	}
}

var errProtocol = errors.New("the client does not follow the protocol")

func serve(conn io.ReadWriter, disk *io.SectionReader) error {
	for err := negotiate(conn, disk.Size()); ; err = serveRequest(conn, disk) {
		if err != nil {
			return err
		}
	}
}

// write sends values of fixed sizes.
func write(to io.Writer, values ...any) (err error) {
	var message []byte
	for _, v := range values {
		message, _ = binary.Append(message, binary.BigEndian, v) // their sizes are fixed
	}
	_, err = to.Write(message)
	return err
}

// negotiate refuses every option but the oldest, to which all clients fall back.
func negotiate(conn io.ReadWriter, size int64) error {
	var flags uint32
	if err := write(conn, []byte(greeting), uint16(flagFixedNewstyle|flagNoZeroes)); err != nil {
		return err
	}
	if err := binary.Read(conn, binary.BigEndian, &flags); err != nil {
		return err
	}
	for {
		var option struct {
			Magic        uint64
			Code, Length uint32
		}
		if binary.Read(conn, binary.BigEndian, &option) != nil || option.Magic != optionMagic ||
			option.Length > maxOption {
			return errProtocol
		}
		_, err := io.CopyN(io.Discard, conn, int64(option.Length))
		switch {
		case err != nil:
		case option.Code != optionExportName:
			err = write(conn, uint64(optionReplyMagic), option.Code, uint32(replyUnsupported), uint32(0))
		case flags&flagNoZeroes == 0:
			return write(conn, size, uint16(exportReadOnly), make([]byte, 124))
		default:
			return write(conn, size, uint16(exportReadOnly))
		}
		if err != nil {
			return err
		}
	}
}

func serveRequest(conn io.ReadWriter, disk *io.SectionReader) error {
	var r struct {
		Magic          uint32
		Flags, Command uint16
		Cookie         uint64
		Offset         int64
		Length         uint32
	}
	if err := binary.Read(conn, binary.BigEndian, &r); err != nil {
		return err
	}
	switch {
	case r.Magic != requestMagic || r.Command == commandWrite:
		return errProtocol
	case r.Command == commandDisconnect:
		return io.EOF
	case r.Command != commandRead || r.Length > maxRequest || r.Offset < 0 || r.Offset > disk.Size()-int64(r.Length):
		return write(conn, uint32(replyMagic), uint32(errnoInvalid), r.Cookie)
	}
	data := make([]byte, r.Length)
	if n, _ := disk.ReadAt(data, r.Offset); n < len(data) {
		return write(conn, uint32(replyMagic), uint32(errnoIO), r.Cookie)
	}
	return write(conn, uint32(replyMagic), uint32(0), r.Cookie, data)
}
