package api

import (
	"encoding/hex"
	"regexp"
	"time"
)

// States of a [VMImage].
const (
	VMImageReceiving   = "receiving"   // the site waits for the rest of the file from the client
	VMImageDownloading = "downloading" // the site downloads the file
	VMImageStoring     = "storing"     // the file is being verified, converted and written to glance
	VMImageReady       = "ready"       // VMs can use it
	VMImageFailed      = "failed"
)

// MaxVMImageSize limits the file and the disk of an image, in bytes. It is glance's own limit.
const MaxVMImageSize = 1 << 40

var vmImageName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$`)

// VMImage is an image in glance, or the import of one.
type VMImage struct {
	// ID of the image in glance. An import has its own ID, under which its result is available for an hour.
	ID    string `json:"id"`
	Name  string `json:"name"`                                                    // not always unique
	State string `json:"state" enum:"receiving,downloading,storing,ready,failed"` // only a ready one is usable
	// Format in glance: raw or iso, unless it was uploaded through OpenStack's API.
	Format   string    `json:"format,omitempty"`
	Size     int64     `json:"size,omitempty"`     // bytes of the disk
	UEFI     bool      `json:"uefi,omitempty"`     // its VMs boot with UEFI instead of BIOS
	Declared bool      `json:"declared,omitempty"` // the image was created from the site's configuration
	Source   string    `json:"source,omitempty"`   // file name, catalog name, or URL without credentials and query
	SHA256   string    `json:"sha256,omitempty"`   // checksum of the imported file, in hexadecimal
	SHA512   string    `json:"sha512,omitempty"`   // checksum of the imported file, in hexadecimal
	Created  time.Time `json:"created"`            // start of the import, or creation in glance
	// Bytes that the current state has processed. For a failed import, the bytes that were kept to resume it.
	Done  int64  `json:"done,omitempty"`
	Total int64  `json:"total,omitempty"` // bytes that the current state has to process; absent if unknown
	Error string `json:"error,omitempty"` // reason of the failure
	// Code of the failure, if programs can act on it.
	ErrorCode Code `json:"errorCode,omitempty" enum:"canceled,interrupted"`

	Snapshot   string `json:"snapshot,omitempty"`   // name of the snapshot of a VM that this image is
	SnapshotOf string `json:"snapshotOf,omitempty"` // UUID of that VM, which may have been deleted
}

// VMImageRequest starts the import of an image, or resumes an identical one.
type VMImageRequest struct {
	Name string `json:"name"` // letters, digits, and inner . _ -, at most 63
	// An http or https URL, or a name from the catalog. With a size, it is only the name of the client's file.
	Source string `json:"source"`
	Size   int64  `json:"size,omitempty"`   // bytes of a file that the client sends; it needs sha256
	SHA256 string `json:"sha256,omitempty"` // expected digest of the file, in hexadecimal
	SHA512 string `json:"sha512,omitempty"` // expected digest of the file, in hexadecimal
	UEFI   bool   `json:"uefi,omitempty"`   // boot its VMs with UEFI instead of BIOS
}

// Validate checks everything but the source.
func (r *VMImageRequest) Validate() error {
	isDigest := func(text string, size int) bool {
		sum, err := hex.DecodeString(text)
		return text == "" || err == nil && len(sum) == size
	}
	switch {
	case !vmImageName.MatchString(r.Name):
		return Invalid.Errorf("cannot add image %.80q: want a name of letters, digits, and inner . _ -, at most 63",
			r.Name)
	case !isDigest(r.SHA256, 32), r.Size > 0 && r.SHA256 == "":
		return Invalid.Errorf("cannot add image %s: want its SHA-256 as 64 hexadecimal digits", r.Name)
	case !isDigest(r.SHA512, 64):
		return Invalid.Errorf("cannot add image %s: want its SHA-512 as 128 hexadecimal digits", r.Name)
	case r.Size < 0 || r.Size > MaxVMImageSize:
		return Invalid.Errorf("cannot add image %s: want a file of at most 1 TiB", r.Name)
	}
	return nil
}
