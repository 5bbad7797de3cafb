package backup

import (
	"archive/zip"
	"bytes"
	"crypto"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"time"

	"filippo.io/age"
	"github.com/klauspost/compress/zstd"

	"roost/appliance/trust"
	"roost/images"
)

const (
	storeName     = "store.age"
	manifestName  = "manifest.json"
	signatureName = "signature.json"

	signatureKind = "backup"     // document kind of the signature
	sealPurpose   = "backup key" // purpose of the sealed keys
)

// Write writes a backup, signed with the CA by. The caller sets Site, Controllers, Host, Time and Reason of the
// manifest. The snapshot function writes the store and sets Revision, Engine and SiteKey, which Write encrypts. The
// site's root key and all recipients can decrypt the backup.
func Write(
	w io.Writer, m *Manifest, by *trust.Authority, recipients []crypto.PublicKey,
	snapshot func(io.Writer, *Manifest) error,
) error {
	return write(w, m, by, recipients, payload{snapshot: snapshot})
}

// payload is the source of store.age.
type payload struct {
	dump     io.Reader // the dump that the manifest describes; nil: none
	snapshot func(io.Writer, *Manifest) error
}

func write(w io.Writer, m *Manifest, by *trust.Authority, recipients []crypto.PublicKey, from payload) error {
	var frame io.Reader
	if from.dump != nil {
		frame = io.MultiReader(bytes.NewReader(frameHeader(m.OpenStack.Size)), from.dump)
	}
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	m.Schema = schema
	m.Level = plainLevel
	m.ID = images.DigestOf(by.Root().Raw).Hex()
	m.Keys = map[images.Digest][]byte{}
	for _, to := range append([]crypto.PublicKey{by.Root().PublicKey}, recipients...) {
		m.Keys[trust.Fingerprint(to)], err = trust.Seal(sealPurpose, []byte(key.String()), to)
		if err != nil {
			return fmt.Errorf("cannot write backup: %w", err)
		}
	}
	archive := zip.NewWriter(w)
	err = add(archive, storeName, m, func(w io.Writer) error {
		return encrypt(w, key.Recipient(), frame, func(w io.Writer) error { return from.snapshot(w, m) })
	})
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	if len(m.SiteKey) > 0 {
		m.Level = level
	}
	for _, secret := range []*[]byte{&m.SiteKey, &m.Origin} {
		if len(*secret) == 0 {
			continue
		}
		var locked bytes.Buffer
		err := encrypt(&locked, key.Recipient(), nil, func(w io.Writer) error {
			_, err := w.Write(*secret)
			return err
		})
		if err != nil {
			return fmt.Errorf("cannot write backup: %w", err)
		}
		*secret = locked.Bytes()
	}
	return finish(archive, m, by)
}

// finish writes the manifest and its signature.
func finish(archive *zip.Writer, m *Manifest, by *trust.Authority) error {
	document, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	signature, err := by.Sign(signatureKind, document)
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	encoded, err := json.MarshalIndent(signature, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	for _, entry := range []struct {
		name string
		text []byte
	}{{manifestName, document}, {signatureName, encoded}} {
		w, err := create(archive, entry.name, m.Time)
		if err == nil {
			_, err = w.Write(entry.text)
		}
		if err != nil {
			return fmt.Errorf("cannot write backup: %w", err)
		}
	}
	if err := archive.Close(); err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	return nil
}

// create starts an uncompressed entry: encrypted data does not compress, and the other entries are small.
func create(archive *zip.Writer, name string, at time.Time) (io.Writer, error) {
	return archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store, Modified: at.UTC()})
}

// add writes an entry, and records its size and digest in the manifest.
func add(archive *zip.Writer, name string, m *Manifest, write func(io.Writer) error) error {
	entry, err := create(archive, name, m.Time)
	if err != nil {
		return err
	}
	digest := sha256.New()
	size := counter(0)
	if err := write(io.MultiWriter(entry, digest, &size)); err != nil {
		return err
	}
	m.Size = int64(size)
	m.Digest = images.Digest("sha256:" + hex.EncodeToString(digest.Sum(nil)))
	return nil
}

type counter int64

func (c *counter) Write(b []byte) (int, error) {
	*c += counter(len(b))
	return len(b), nil
}

// encrypt encrypts a finished frame, unless it is nil, and then the compressed output of write.
func encrypt(w io.Writer, to age.Recipient, frame io.Reader, write func(io.Writer) error) error {
	encrypted, err := age.Encrypt(w, to)
	if err == nil && frame != nil {
		_, err = io.Copy(encrypted, frame)
	}
	if err != nil {
		return err
	}
	// One goroutine and a small window, because this runs alongside the rest of the control plane.
	packed, err := zstd.NewWriter(encrypted, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20))
	if err != nil {
		return err
	}
	if err := write(packed); err != nil {
		return err
	}
	if err := packed.Close(); err != nil {
		return err
	}
	return encrypted.Close()
}

// frameHeader returns the header of the skippable frame that holds a dump.
func frameHeader(size int64) []byte {
	const magic = 0x184d2a50 // frozen: part of the format
	return binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magic), uint32(size))
}
