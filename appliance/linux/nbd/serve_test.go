package nbd

import (
	"bytes"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
)

func testDisk() *io.SectionReader { return io.NewSectionReader(strings.NewReader("0123456789"), 0, 10) }

func TestServe(t *testing.T) {
	client, server := net.Pipe()
	defer client.Close()
	go func() {
		defer server.Close()
		serve(server, testDisk())
	}()
	d, err := Open(client, "any")
	if err != nil || d.Size != 10 {
		t.Fatalf("%+v, %v", d, err)
	}
	part := make([]byte, 4)
	if _, err := d.ReadAt(part, 7); !errors.Is(err, ErrRefused) {
		t.Errorf("a read beyond the end: %v", err)
	}
	if _, err := d.ReadAt(part, 6); err != nil || string(part) != "6789" {
		t.Errorf("read %q, %v", part, err)
	}
	if _, err := d.WriteAt(part, 0); err == nil {
		t.Error("a write has succeeded")
	}
}

func FuzzServe(f *testing.F) {
	f.Add([]byte(exportOption + "\x00\x00\x00\x00\x25\x60\x95\x13" + strings.Repeat("\x00", 23) + "\x04"))
	f.Fuzz(func(t *testing.T, input []byte) {
		var output bytes.Buffer
		serve(struct {
			io.Reader
			io.Writer
		}{bytes.NewReader(input), &output}, testDisk())
		if output.Len() > 200+2*len(input) {
			t.Errorf("%d bytes have caused a response of %d", len(input), output.Len())
		}
	})
}
