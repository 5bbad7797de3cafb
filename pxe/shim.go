package pxe

import (
	"bytes"
	"errors"
	"io"
	"path"

	"roost/images"
	"roost/images/disk/esp"
	"roost/images/uki"
)

// shimPath returns the boot file of a release with a shim, for TFTP and HTTP. shim requests its other files from the
// same directory.
func (o *Offer) shimPath() string { return "roost-" + o.Release.Hex()[:12] + "/shim.efi" }

// shimFile returns a file of that directory. The second stage is the UKI, because systemd-boot 257 cannot load files
// from the network.
func (o *Offer) shimFile(name string) (file File, ok bool, err error) {
	dir, base := path.Split(path.Join("/", name)) // shim doubles slashes
	switch {
	case o.Shim.Open == nil || dir+"shim.efi" != "/"+o.shimPath():
		return File{}, false, nil
	case base == esp.SecondStage(o.Architecture):
		return o.UKI, true, nil
	case base != "shim.efi" && base != esp.MokManager(o.Architecture):
		return File{}, false, nil
	}
	f, err := o.Shim.Open()
	if err != nil {
		return File{}, false, err
	}
	defer f.Close()
	loader, err := io.ReadAll(f)
	shim := uki.ShimOf(loader)
	if err != nil || shim == nil {
		return File{}, false, errors.Join(errors.New("cannot read shim from the release's boot loader"), err)
	}
	content := shim.MokManager
	if base == "shim.efi" {
		content = shim.Program
	}
	open := func() (io.ReadSeekCloser, error) { return memory{bytes.NewReader(content)}, nil }
	return File{Digest: images.DigestOf(content), Size: int64(len(content)), Open: open}, true, nil
}

// Parts returns the fields of the offer that a Catalog sets for a release, by the part that each one serves.
func (o *Offer) Parts(r *images.Release) map[images.Kind]*File {
	parts := map[images.Kind]*File{images.KindUKI: &o.UKI, images.KindRoot: &o.Root, images.KindVerity: &o.Verity}
	if r.Declaration.Has(uki.FeatureShim) {
		parts[images.KindLoader] = &o.Shim
	}
	return parts
}
