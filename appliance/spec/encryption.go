package spec

import "slices"

// Values of [Shared].DiskEncryption.
const (
	EncryptionAuto     = "auto"
	EncryptionRequired = "required"
	EncryptionOff      = "off"
)

// EncryptsDisks reports whether new hosts and OSDs are encrypted where that is possible. A stored configuration has no
// value only until its site has been migrated to the defaults of release 0.5, and does not encrypt until then.
func (s *Shared) EncryptsDisks() bool {
	return s.DiskEncryption == EncryptionAuto || s.DiskEncryption == EncryptionRequired
}

func (s *Shared) validateEncryption() error {
	if !slices.Contains([]string{"", EncryptionAuto, EncryptionRequired, EncryptionOff}, s.DiskEncryption) {
		return fieldError("diskEncryption", "want auto, required or off, not %q", s.DiskEncryption)
	}
	return nil
}
