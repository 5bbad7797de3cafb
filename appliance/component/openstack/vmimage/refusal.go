package vmimage

import (
	"errors"
	"fmt"
)

const flatten = "convert it to a single file with qemu-img convert -O qcow2"

// flattenExtents is the advice for an extent of a VMDK, which qemu-img reads only through its descriptor.
const flattenExtents = "convert the descriptor (NAME.vmdk for NAME-s001.vmdk or NAME-f001.vmdk) to a single file " +
	"with qemu-img convert -O qcow2"

// ErrLUKS is the refusal of a LUKS volume. It is either an image that QEMU has encrypted, or a guest's data disk.
var ErrLUKS = errors.New("the file is encrypted with LUKS, so no VM can boot from it; decrypt it with qemu-img convert")

// refusal is a fault of the file, which a retry would find again.
type refusal struct{ error }

// Unwrap returns the fault.
func (r refusal) Unwrap() error { return r.error }

func refuse(format string, args ...any) error { return refusal{fmt.Errorf(format, args...)} }

func isRefusal(err error) bool { return errors.As(err, new(refusal)) }

func errBackingFile() error {
	return refuse("the image has only the changes to a backing file; delete the VM's snapshots, or " + flatten)
}

func errDataFile() error { return refuse("the image has an external data file; " + flatten) }

func errEncrypted() error { return refuse("the image is encrypted; decrypt it with qemu-img convert") }

func errEmptyDisk() error { return refuse("the image has an empty disk") }

func errPartOfVMDK() error { return refuse("the file is one part of a VMDK; " + flatten) }

func errExtent() error { return refuse("the file is one part of a VMDK; " + flattenExtents) }

func errTruncated() error { return refuse("the image is truncated; get the file again") }

func errNeedsRepair() error {
	return refuse("the image is in use, or was not closed cleanly; shut its VM down, and repair it with " +
		"qemu-img check -r all")
}
