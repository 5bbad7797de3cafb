package openstack

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"roost/images"
	"roost/images/uki"
	"roost/test/e2e"
)

// makeGuest makes kernel and initrd of the virtual machine: those of the release, with an init that is ours.
func (s *site) makeGuest(ctx context.Context) (kernel, initrd []byte, err error) {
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
	if initrd, err = io.ReadAll(image.Initrd()); err != nil {
		return nil, nil, err
	}
	program := s.Path("guest")
	if err := e2e.Compile(ctx, s.Fixture.Source, "./test/guest", program); err != nil {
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
