package backup

import (
	"archive/zip"
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"slices"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"roost/appliance/api/certificate"
	"roost/appliance/trust"
	"roost/images"
)

const documentLimit = 1 << 20 // bytes of manifest and signature

// ErrNoDump reports that a backup has no dump.
var ErrNoDump = errors.New("cannot restore OpenStack: the backup does not contain its databases; use another backup")

// Backup is a verified backup file.
type Backup struct {
	Manifest
	Seed    bool            // [Manager.Repair] restores it as the backup that a seed has passed on
	Signers []images.Digest // fingerprints of the CA that has signed it, and of its issuers
	store   *zip.File
}

// Open verifies an entire file, including its snapshot, against the site's root certificate.
func Open(file io.ReaderAt, size int64, root *x509.Certificate) (*Backup, error) {
	b, err := open(file, size, root)
	if err == nil {
		err = b.check()
	}
	if err != nil {
		return nil, fmt.Errorf("cannot use this backup: %w", err)
	}
	return b, nil
}

// ReadManifest returns the manifest of a file that this controller wrote, without verifying its snapshot.
func ReadManifest(path string, root *x509.Certificate) (*Manifest, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	b, err := openFile(open, file, root)
	if err != nil {
		return nil, fmt.Errorf("cannot use backup %s: %w", path, err)
	}
	return &b.Manifest, nil
}

// opener is [Open], or [open], which does not verify the snapshot.
type opener func(file io.ReaderAt, size int64, root *x509.Certificate) (*Backup, error)

// openFile opens the backup in a file, which must stay open while the backup is used.
func openFile(open opener, file folderFile, root *x509.Certificate) (*Backup, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	return open(file, info.Size(), root)
}

// open checks everything but the snapshot.
func open(file io.ReaderAt, size int64, root *x509.Certificate) (*Backup, error) {
	archive, err := zip.NewReader(file, size)
	if err != nil {
		return nil, errors.New("it is truncated, or not a site backup; copy it again, or use another one")
	}
	entries := archive.File
	if !slices.EqualFunc(entries, []string{
		storeName, manifestName, signatureName,
	}, func(f *zip.File, name string) bool {
		return f.Name == name
	}) {
		return nil, errors.New("it is not a site backup; roost site backup creates one")
	}
	document, err := readSmall(entries[1])
	if err != nil {
		return nil, err
	}
	m, err := parseManifest(document)
	if err != nil {
		return nil, err
	}
	if own := images.DigestOf(root.Raw).Hex(); m.ID != own {
		return nil, fmt.Errorf("it belongs to another site: %s (%.12s), and this one is %.12s", m.Site, m.ID, own)
	}
	text, err := readSmall(entries[2])
	if err != nil {
		return nil, err
	}
	var signature trust.Signature
	if err := json.Unmarshal(text, &signature); err != nil {
		return nil, fmt.Errorf("its signature cannot be read: %w", err)
	}
	if err := signature.Verify(signatureKind, document, root); err != nil {
		return nil, fmt.Errorf("it was modified, or not created by this site: %w", err)
	}
	b := &Backup{Manifest: *m, store: entries[0]}
	chain, _ := certificate.ParseChain([]byte(signature.Chain)) // verified above
	for _, ca := range chain {
		b.Signers = append(b.Signers, trust.Fingerprint(ca.PublicKey))
	}
	return b, nil
}

// readSmall reads an entry that fits in memory.
func readSmall(entry *zip.File) ([]byte, error) {
	if entry.Method != zip.Store || entry.UncompressedSize64 > documentLimit {
		return nil, fmt.Errorf("%s is compressed or too large", entry.Name)
	}
	r, err := entry.Open()
	if err != nil {
		return nil, fmt.Errorf("%s cannot be read: %w", entry.Name, err)
	}
	defer r.Close()
	text, err := io.ReadAll(io.LimitReader(r, documentLimit))
	if err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", entry.Name, err)
	}
	return text, nil
}

// check verifies the snapshot against its digest.
func (b *Backup) check() error {
	if b.store.Method != zip.Store || b.store.UncompressedSize64 != uint64(b.Size) {
		return errors.New("its snapshot has the wrong size; download it again, or use another one")
	}
	r, err := b.store.Open()
	if err != nil {
		return fmt.Errorf("its snapshot cannot be read: %w", err)
	}
	defer r.Close()
	digest := sha256.New()
	_, err = io.Copy(digest, r)
	if err != nil && !errors.Is(err, zip.ErrChecksum) {
		return fmt.Errorf("its snapshot cannot be read: %w", err)
	}
	if err != nil || "sha256:"+hex.EncodeToString(digest.Sum(nil)) != string(b.Digest) {
		return errors.New("its snapshot is damaged; download it again, or use another one")
	}
	return nil
}

// Unlock returns the key of the snapshot, given the private key of one of the backup's recipients.
func (b *Backup) Unlock(own *ecdsa.PrivateKey) (key string, err error) {
	locked := b.Keys[trust.Fingerprint(own.Public())]
	if locked == nil {
		return "", ErrLocked
	}
	text, err := trust.Unseal(sealPurpose, locked, own)
	if err != nil {
		return "", fmt.Errorf("cannot open backup: %w", err)
	}
	return string(text), nil
}

// ErrLocked reports that a backup is not encrypted for a key.
var ErrLocked = errors.New("cannot open this backup: it was made by another controller; " +
	"the site's root key opens it, too: add --root-key FILE")

// Snapshot writes the store's snapshot to w.
func (b *Backup) Snapshot(w io.Writer, key string) error {
	r, err := b.store.Open()
	if err != nil {
		return fmt.Errorf("cannot open backup: %w", err)
	}
	defer r.Close()
	return decrypt(w, r, key)
}

// siteKey returns the key of the records in the snapshot, or nil if they are not encrypted.
func (b *Backup) siteKey(key string) ([]byte, error) {
	if len(b.SiteKey) == 0 {
		return nil, nil
	}
	var out bytes.Buffer
	err := decrypt(&out, bytes.NewReader(b.SiteKey), key)
	return out.Bytes(), err
}

// unseal returns the decrypted frames.
func unseal(r io.Reader, key string) (io.Reader, error) {
	identity, err := age.ParseX25519Identity(key)
	if err != nil {
		// The library's error may contain part of the key.
		return nil, errors.New("cannot open backup: this is not the key of a backup")
	}
	plain, err := age.Decrypt(r, identity)
	if err != nil {
		return nil, fmt.Errorf("cannot open backup: %w", err)
	}
	return plain, nil
}

func decrypt(w io.Writer, r io.Reader, key string) error {
	plain, err := unseal(r, key)
	if err != nil {
		return err
	}
	unpacked, err := zstd.NewReader(plain, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20))
	if err != nil {
		return fmt.Errorf("cannot open backup: %w", err)
	}
	defer unpacked.Close()
	if _, err := io.Copy(w, unpacked); err != nil {
		return fmt.Errorf("cannot open backup: %w", err)
	}
	return nil
}

// AddRecipient writes the backup with one more recipient, signed with the CA by.
func (b *Backup) AddRecipient(w io.Writer, key string, by *trust.Authority, to crypto.PublicKey) error {
	locked, err := trust.Seal(sealPurpose, []byte(key), to)
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	m := b.Manifest
	if m.Drill {
		m.Level = drillLevel
	}
	m.Keys = maps.Clone(m.Keys)
	m.Keys[trust.Fingerprint(to)] = locked
	archive := zip.NewWriter(w)
	entry, err := create(archive, storeName, m.Time)
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	r, err := b.store.Open()
	if err != nil {
		return fmt.Errorf("cannot read backup: %w", err)
	}
	defer r.Close()
	if _, err := io.Copy(entry, r); err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	return finish(archive, &m, by)
}

type folderFile interface {
	io.ReadWriteCloser
	io.ReaderAt
	Stat() (fs.FileInfo, error)
	Sync() error
}
