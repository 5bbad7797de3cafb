package secureboot

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"roost/images"
	"roost/images/uki/authenticode"
)

// Files lists the signers of a host's boot files.
type Files struct {
	Loaders []images.Digest // loaders on the first EFI system partition
	Kernels []images.Digest // UKIs and add-ons on that partition
	Rescue  []images.Digest // everything on the second one
}

// Scan returns the sorted signers of the programs on an EFI system partition.
func Scan(esp fs.FS) (loaders, kernels []images.Digest, err error) {
	err = fs.WalkDir(esp, ".", func(path string, entry fs.DirEntry, err error) error {
		name := strings.ToLower(path)
		if err != nil || entry.IsDir() || !strings.HasSuffix(name, ".efi") {
			return err
		}
		f, err := esp.Open(path)
		if err != nil {
			return err
		}
		defer f.Close()
		signer, err := authenticode.Signer(f)
		switch {
		case signer == "":
		case strings.HasPrefix(name, "efi/linux/"):
			kernels = append(kernels, signer)
		default:
			loaders = append(loaders, signer)
		}
		return err
	})
	return distinct(loaders), distinct(kernels), err
}

func distinct(lists ...[]images.Digest) []images.Digest {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// CheckRevocation returns why a certificate must not be revoked yet, or nil. next signed the new release.
func (f Files) CheckRevocation(cert, next images.Digest) error {
	var user string
	switch {
	case next == "" || len(f.Loaders) == 0 || len(f.Kernels) == 0:
		return errors.New("the signers of the boot files are unknown")
	case next == cert:
		user = "the new release"
	case slices.Contains(f.Kernels, cert):
		user = "the fallback release"
	case slices.Contains(f.Loaders, cert):
		user = "the boot loader"
	case slices.Contains(f.Rescue, cert):
		user = "the rescue partition"
	default:
		return nil
	}
	return fmt.Errorf("%s still needed it", user)
}
