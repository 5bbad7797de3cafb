package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"roost/images"
	"roost/images/uki"
)

// Guest returns the kernel and initrd of a small OpenStack guest: those of the release, with test/guest as init.
func (s *Site) Guest(ctx context.Context) (kernel, initrd []byte, err error) {
	kernel, initrd, err = s.withInit(ctx, "./test/guest")
	if err == nil {
		clear(kernel[510:512]) // in a live migration nova takes this signature for a damaged partition table
	}
	return kernel, initrd, err
}

// MinimalUKI returns an unsigned UKI with the kernel of release 1, a Go package as its init, and one further file.
func (s *Site) MinimalUKI(ctx context.Context, pkg, path string, content []byte) ([]byte, error) {
	kernel, initrd, err := s.withInit(ctx, pkg)
	if err != nil {
		return nil, err
	}
	stub, err := os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	if err != nil {
		return nil, err
	}
	return uki.Assemble(uki.Parts{
		Stub: stub, OSRelease: "ID=test\n", Uname: "test", Kernel: kernel, Initrd: appendFile(initrd, path, content),
		CommandLine: "quiet console=ttyS0 roothash=" + images.DigestOf(nil).Hex(),
	})
}

func (s *Site) withInit(ctx context.Context, pkg string) (kernel, initrd []byte, err error) {
	r, err := s.Open(ctx, "1")
	if err != nil {
		return nil, nil, err
	}
	content, _, err := r.Content(ctx, images.KindUKI)
	if err != nil {
		return nil, nil, err
	}
	defer content.Close()
	file, err := io.ReadAll(content)
	if err != nil {
		return nil, nil, err
	}
	image, err := uki.Open(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		return nil, nil, err
	}
	kernel, err = io.ReadAll(image.Kernel())
	if err != nil {
		return nil, nil, err
	}
	initrd, err = io.ReadAll(image.Initrd())
	if err != nil {
		return nil, nil, err
	}
	_, initrd, _ = bytes.Cut(initrd, []byte("TRAILER!!!")) // a small guest has no memory to spare for the microcode
	initrd = bytes.TrimLeft(initrd, "\x00")
	program := s.Path("guest")
	if err := Compile(ctx, s.Fixture.Source, pkg, program); err != nil {
		return nil, nil, err
	}
	init, err := os.ReadFile(filepath.Clean(program))
	if err != nil {
		return nil, nil, err
	}
	return kernel, appendFile(initrd, "init", init), nil
}

// WithPowerButton adds the driver to an initrd of [Site.Guest] with which it powers off on request.
func (s *Site) WithPowerButton(ctx context.Context, initrd []byte) ([]byte, error) {
	path, module, err := s.PowerButtonDriver(ctx)
	return appendFile(initrd, path, module), err
}

// PowerButtonDriver returns the kernel module for the ACPI power button, and its path in the initrd of a guest.
func (s *Site) PowerButtonDriver(ctx context.Context) (path string, module []byte, err error) {
	cmd, err := s.Stock(ctx, "sh", "-c", "cat /usr/lib/modules/*/kernel/drivers/acpi/button.ko")
	if err != nil {
		return "", nil, err
	}
	module, err = cmd.Output()
	return "lib/modules/button.ko", module, err
}

// appendFile appends an archive with one file to an initrd; a later file replaces an earlier one (kernel:
// Documentation/driver-api/early-userspace/buffer-format.rst).
func appendFile(initrd []byte, path string, data []byte) []byte {
	out := bytes.NewBuffer(bytes.Clone(initrd))
	pad := func() { out.Write(make([]byte, -out.Len()&3)) }
	entry := func(name string, mode int, content []byte) {
		pad()
		fmt.Fprintf(out, "070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00", 0, mode, 0, 0, 1, 0,
			len(content), 0, 0, 0, 0, len(name)+1, 0, name)
		pad()
		out.Write(content)
	}
	entry(path, 0o100755, data)
	entry("TRAILER!!!", 0, nil)
	pad()
	return out.Bytes()
}

// ScreenVisit opens a console by the address that nova gives for it, and reads what a screen says first (RFC 6143,
// section 7.1.1), over a WebSocket (RFC 6455). Its arguments are that address and the file of the CA.
const ScreenVisit = `
import base64, os, socket, ssl, sys, urllib.parse, urllib.request
page = urllib.parse.urlsplit(sys.argv[1])
trust = ssl.create_default_context(cafile=sys.argv[2])
assert b"noVNC" in urllib.request.urlopen(sys.argv[1], context=trust).read(), "no noVNC"
path = urllib.parse.unquote(urllib.parse.parse_qs(page.query)["path"][0])
s = trust.wrap_socket(socket.create_connection((page.hostname, page.port), 30), server_hostname=page.hostname)
s.sendall(("GET /%s HTTP/1.1\r\nHost: %s\r\nOrigin: https://%s\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Protocol: binary\r\nSec-WebSocket-Key: %s\r\n\r\n"
    % (path.lstrip("/"), page.netloc, page.netloc, base64.b64encode(os.urandom(16)).decode())).encode())
said = b""
while b"RFB 003." not in said:
    more = s.recv(4096)
    assert more, said
    said += more
`
