package vmimage

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/images/bytesize"
)

const (
	headerSize     = 36 << 10 // includes the first volume descriptor of an ISO
	inspectTimeout = 10 * time.Minute
	flatten        = "convert it to a single file with qemu-img convert -O qcow2"
)

// Detect returns the format of a file: qcow2, vmdk, vhdx, iso or raw. It fails for what is known to be none of them.
func Detect(file io.ReaderAt) (string, error) {
	header := make([]byte, headerSize)
	n, err := file.ReadAt(header, 0)
	if err != nil && err != io.EOF {
		return "", err
	}
	return detect(header[:n])
}

func detect(header []byte) (string, error) {
	has := func(offset int, magics ...string) bool {
		for _, magic := range magics {
			if len(header) > offset && bytes.HasPrefix(header[offset:], []byte(magic)) {
				return true
			}
		}
		return false
	}
	switch {
	case len(header) == 0:
		return "", refuse("the file is empty")
	case has(0, "QFI\xfb"):
		return "qcow2", nil
	case has(0, "KDMV"):
		return "vmdk", nil
	case has(0, "vhdxfile"):
		return "vhdx", nil
	case has(0, "# Disk DescriptorFile", "COWD"):
		return "", refuse("the file is one part of a VMDK; " + flatten)
	case has(0, "conectix", "QED\x00"), has(64, "\x7f\x10\xda\xbe"):
		return "", refuse("the formats VHD, VDI and QED are not supported; " + flatten)
	case has(0, "\x1f\x8b\x08", "\xfd7zXZ\x00", "\x28\xb5\x2f\xfd", "BZh", "PK\x03\x04", "7z\xbc\xaf"),
		has(257, "ustar"):
		return "", refuse("the file is compressed or an archive, such as an OVA; extract the disk from it")
	case has(0, "<!DOCTYPE", "<!doctype", "<html", "<?xml"):
		return "", refuse("the file is a web page; use the URL of the image itself")
	case has(0x8001, "CD001", "BEA01"): // ISO 9660, UDF
		return "iso", nil
	}
	return "raw", nil
}

// imageInfo is the output of qemu-img info.
type imageInfo struct {
	Size      int64  `json:"virtual-size"`
	Backing   string `json:"backing-filename"`
	Encrypted bool   `json:"encrypted"`
	Specific  struct {
		Data struct {
			DataFile string `json:"data-file"`
			Extents  []struct {
				Filename string `json:"filename"`
			} `json:"extents"`
		} `json:"data"`
	} `json:"format-specific"`
}

// check refuses an image that is not self-contained, or too large.
func (i imageInfo) check(path string) error {
	switch data := i.Specific.Data; {
	case i.Backing != "":
		return refuse("the image has a backing file; " + flatten)
	case data.DataFile != "":
		return refuse("the image has an external data file; " + flatten)
	case i.Encrypted:
		return refuse("the image is encrypted; decrypt it with qemu-img convert")
	case len(data.Extents) > 1, len(data.Extents) == 1 && data.Extents[0].Filename != path:
		return refuse("the VMDK refers to other files; " + flatten)
	case i.Size <= 0:
		return refuse("the image has an empty disk")
	case i.Size > api.MaxVMImageSize:
		return refuse("the image has a disk that is %s too large, and the limit is 1 TiB; shrink it, and give the VM "+
			"a larger disk", bytesize.Binary(i.Size-api.MaxVMImageSize))
	}
	return nil
}

// inspect checks a file that needs conversion. It returns the size of its disk, and at most how much of that has data.
func (im *Importer) inspect(ctx context.Context, path, format string, fileSize int64) (disk, data int64, err error) {
	var info imageInfo
	if err := im.qemuImg(ctx, path, &info, "info", "-f", format); err != nil {
		return 0, 0, err
	}
	if err := info.check(path); err != nil {
		return 0, 0, err
	}
	if format == "vhdx" { // it is never compressed, and QEMU reports all of it as allocated
		return info.Size, min(fileSize, info.Size), nil
	}
	// QEMU reads the missing part of a truncated file as zeros.
	if err := im.qemuImg(ctx, path, &struct{}{}, "check", "-f", format); err != nil {
		return 0, 0, err
	}
	var measured struct {
		Required int64 `json:"required"`
	}
	err = im.qemuImg(ctx, path, &measured, "measure", "-f", format, "-O", "qcow2")
	return info.Size, measured.Required, err
}

// qemuImg runs qemu-img on a file in the sandbox, and decodes its output.
func (im *Importer) qemuImg(ctx context.Context, path string, into any, args ...string) error {
	within, cancel := context.WithTimeout(ctx, inspectTimeout)
	defer cancel()
	command := im.sandbox(within, path, append(append([]string{"qemu-img"}, args...), "--output=json", path)...)
	var stdout, stderr head
	command.Stdout = &stdout
	command.Stderr = &stderr
	err := command.Run()
	var exit *exec.ExitError
	errors.As(err, &exit)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case within.Err() != nil:
		return refuse("qemu-img %s did not finish within %s", args[0], inspectTimeout)
	case err == nil, exit != nil && exit.ExitCode() == 3: // check has found leaked clusters, which are harmless
		if json.Unmarshal(stdout.text, into) != nil {
			return refuse("the image has too much metadata; " + flatten)
		}
		return nil
	case exit != nil && exit.ExitCode() == 2, bytes.Contains(stderr.text, []byte("qemu-img: ")):
		return refuse("the image is damaged, truncated or not self-contained: %s", stderr.line(path))
	}
	return fmt.Errorf("cannot run qemu-img: %w: %s", err, stderr.line(path))
}

// head keeps the first MiB of an untrusted program's output.
type head struct{ text []byte }

func (h *head) Write(p []byte) (int, error) {
	h.text = append(h.text, p[:min(len(p), 1<<20-len(h.text))]...)
	return len(p), nil
}

// line returns the first line, without the name of the staged file.
func (h *head) line(path string) string {
	first, _, _ := strings.Cut(string(h.text), "\n")
	return api.Sanitize(strings.ReplaceAll(first, path, "image"), 200)
}
