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

// Guest makes kernel and initrd of a virtual machine in OpenStack: those of the release, with an init that is ours.
func (s *Site) Guest(ctx context.Context) (kernel, initrd []byte, err error) {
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
	if kernel, err = io.ReadAll(image.Kernel()); err != nil {
		return nil, nil, err
	}
	clear(kernel[510:512]) // in a live migration nova takes this signature for a damaged partition table
	if initrd, err = io.ReadAll(image.Initrd()); err != nil {
		return nil, nil, err
	}
	program := s.Path("guest")
	if err := Compile(ctx, s.Fixture.Source, "./test/guest", program); err != nil {
		return nil, nil, err
	}
	init, err := os.ReadFile(filepath.Clean(program))
	if err != nil {
		return nil, nil, err
	}
	return kernel, appendInit(initrd, init), nil
}

// appendInit adds an archive with /init behind those of an initrd; what comes last counts (kernel:
// Documentation/driver-api/early-userspace/buffer-format.rst).
func appendInit(initrd, program []byte) []byte {
	out := bytes.NewBuffer(bytes.Clone(initrd))
	pad := func() { out.Write(make([]byte, -out.Len()&3)) }
	entry := func(name string, mode int, content []byte) {
		pad()
		fmt.Fprintf(out, "070701%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%08x%s\x00", 0, mode, 0, 0, 1, 0,
			len(content), 0, 0, 0, 0, len(name)+1, 0, name)
		pad()
		out.Write(content)
	}
	entry("init", 0o100755, program)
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
