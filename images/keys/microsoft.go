package keys

import (
	_ "embed"
	"slices"

	"github.com/foxboron/go-uefi/efi/signature"
	"github.com/foxboron/go-uefi/efi/util"
)

// Firmware also verifies the option ROMs of GPUs, NICs and storage controllers against db. Microsoft signs nearly all
// of them, with its 2011 certificate or, since October 2025, with its 2023 option ROM certificate. Firmware ignores
// expiry. "Microsoft UEFI CA 2023" is omitted because it signs only boot loaders, which Roost does not need.
//
// Source: github.com/microsoft/secureboot_objects at 06fe58a, PreSignedObjects/DB/Certificates, under the license in
// the microsoft directory.
var (
	//go:embed microsoft/uefi-ca-2011.der
	microsoft2011 []byte
	//go:embed microsoft/option-rom-uefi-ca-2023.der
	microsoftROM2023 []byte
)

// microsoftOwner is the SignatureOwner that Microsoft gives its certificates.
const microsoftOwner = "77fa9abd-0359-4d32-bd60-28f4e78f784b"

// OwnKeysOnly returns a copy of the set that does not enroll Microsoft's certificates into db. Firmware then runs only
// option ROMs signed by this set. A machine may lose video output, network boot or its disks, and the loss is
// permanent if firmware setup needs that video output.
func (s *Set) OwnKeysOnly() *Set {
	only := *s
	only.ownOnly = true
	return &only
}

// trustOptionROMs appends the certificates that sign option ROMs.
func trustOptionROMs(database *signature.SignatureDatabase) error {
	for _, der := range [][]byte{microsoft2011, microsoftROM2023} {
		if err := database.Append(signature.CERT_X509_GUID, *util.StringToGUID(microsoftOwner),
			slices.Clone(der)); err != nil {
			return err
		}
	}
	return nil
}
