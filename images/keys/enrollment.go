package keys

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/foxboron/go-uefi/efi/attributes"
	"github.com/foxboron/go-uefi/efi/signature"
	"github.com/foxboron/go-uefi/efi/util"
	"github.com/foxboron/go-uefi/efivar"

	"roost/images"
	"roost/images/output"
)

// dbx is the variable of revoked certificates.
const dbx = "dbx"

// SignatureList returns the certificate of PK, KEK or DB as an EFI_SIGNATURE_LIST (UEFI 2.10, 32.4.1). This is the
// content of the firmware variable, and is used to populate the variable store of a VM. For DB, Microsoft's option ROM
// certificates are appended, unless the set came from OwnKeysOnly.
func (s *Set) SignatureList(use string) ([]byte, error) {
	database, err := s.database(use)
	if err != nil {
		return nil, err
	}
	return database.Bytes(), nil
}

// Update returns the content of a .auth file: an EFI_VARIABLE_AUTHENTICATION_2 header and the signature list, signed
// with the key that UEFI requires (PK signs PK and KEK, KEK signs db). SetVariable, KeyTool and systemd-boot accept
// this format. The update carries the current time, because firmware rejects one that is older than the stored
// variable.
func (s *Set) Update(use string) ([]byte, error) {
	database, err := s.database(use)
	if err != nil {
		return nil, err
	}
	variable := efivar.PK
	signer := s.keys[PK]
	switch use {
	case KEK:
		variable = efivar.KEK
	case DB:
		variable = efivar.Db
		signer = s.keys[KEK]
	}
	return signUpdate(variable, database, signer)
}

// appendUpdate returns the update that appends a certificate to db or dbx. Firmware ignores the time of an append.
func (s *Set) appendUpdate(name string, cert []byte) (images.KeyUpdate, error) {
	variable := efivar.Db
	variable.Name = name
	variable.Attributes |= attributes.EFI_VARIABLE_APPEND_WRITE
	u := images.KeyUpdate{Variable: name, Certificate: images.DigestOf(cert), KEK: s.keys[KEK].id()}
	database, err := s.listOf(cert)
	if err == nil {
		u.Data, err = signUpdate(variable, database, s.keys[KEK])
	}
	return u, err
}

func signUpdate(variable efivar.Efivar, database *signature.SignatureDatabase, signer pair) ([]byte, error) {
	_, update, err := signature.SignEFIVariable(variable, database, signer.signer, signer.cert)
	if err != nil {
		return nil, fmt.Errorf("cannot sign update of %s: %w", variable.Name, err)
	}
	var b bytes.Buffer
	update.Marshal(&b)
	return b.Bytes(), nil
}

// Export writes the public parts of the set to dir, creating it if necessary: PK, KEK and db, each as .crt (PEM), .cer
// (DER), .esl and .auth, plus release.pub and owner.guid. It replaces only an earlier export.
func (s *Set) Export(dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return fmt.Errorf("cannot export keys: %w", err)
	}
	public, err := s.ReleasePublicPEM()
	if err != nil {
		return err
	}
	var files []output.File
	add := func(name string, data []byte) {
		files = append(files, output.File{Name: name, Data: data, Perm: 0o644})
	}
	add(releasePub, public)
	add(ownerFile, []byte(s.owner+"\n"))
	for _, use := range []string{PK, KEK, DB} {
		list, err := s.SignatureList(use)
		if err != nil {
			return err
		}
		update, err := s.Update(use)
		if err != nil {
			return err
		}
		der := s.keys[use].cert.Raw
		add(use+".crt", encode(certBlock, der))
		add(use+".cer", der)
		add(use+".esl", list)
		add(use+".auth", update)
	}
	if err := exportOutput(dir, public).WriteDir(dir, files); err != nil {
		return fmt.Errorf("cannot export keys: %w", err)
	}
	return nil
}

// exportOutput matches the public release key in dir, unless that is another key set, which needs its certificates.
func exportOutput(dir string, public []byte) output.Kind {
	return output.Text("from an export of keys", func(text []byte) bool {
		if base := filepath.Join(dir, Release); exists(base+keySuffix) || exists(base+commandSuffix) {
			return bytes.Equal(text, public)
		}
		block, _ := pem.Decode(text)
		return block != nil && block.Type == publicBlock
	})
}

func (s *Set) database(use string) (*signature.SignatureDatabase, error) {
	if s.keys[use].cert == nil {
		return nil, fmt.Errorf("cannot enroll %q: want %s, %s or %s", use, PK, KEK, DB)
	}
	certs := s.trusted(use)
	if use == DB {
		certs = append(certs, s.further...)
	}
	database, err := s.listOf(certs...)
	if err != nil {
		return nil, err
	}
	if use == DB && !s.ownOnly {
		if err := trustOptionROMs(database); err != nil {
			return nil, fmt.Errorf("cannot add Microsoft's certificates to %s: %w", use, err)
		}
	}
	return database, nil
}

func (s *Set) listOf(certs ...[]byte) (*signature.SignatureDatabase, error) {
	database := signature.NewSignatureDatabase()
	for i, der := range certs {
		if slices.ContainsFunc(certs[:i], func(other []byte) bool { return bytes.Equal(der, other) }) {
			continue
		}
		if err := database.Append(signature.CERT_X509_GUID, *util.StringToGUID(s.owner), der); err != nil {
			return nil, fmt.Errorf("cannot create signature list: %w", err)
		}
	}
	return database, nil
}

// AlsoTrusting returns a copy of the set that enrolls a further certificate into db, such as a publisher's.
func (s *Set) AlsoTrusting(cert *x509.Certificate) *Set {
	also := *s
	also.further = append(slices.Clip(s.further), cert.Raw)
	return &also
}
