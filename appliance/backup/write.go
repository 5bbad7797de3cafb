package backup

import (
	"archive/zip"
	"bytes"
	"crypto"
	"crypto/sha256"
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

	signed = "backup"     // what the authority signs
	sealed = "backup key" // what the holders of keys open
)

// Write writes a backup. The manifest's Site, Controllers, Host, Time and Reason are the caller's; snapshot writes
// the store and fills in Revision, Engine and SiteKey, which is encrypted here. by vouches for it; it and all
// receivers can restore it.
func Write(
	w io.Writer, m *Manifest, by *trust.Authority, receivers []crypto.PublicKey,
	snapshot func(io.Writer, *Manifest) error,
) error {
	key, err := age.GenerateX25519Identity()
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	m.Schema, m.Level, m.ID, m.Keys = schema, plain, images.DigestOf(by.Root().Raw).Hex(), map[images.Digest][]byte{}
	for _, to := range append([]crypto.PublicKey{by.Root().PublicKey}, receivers...) {
		if m.Keys[trust.Fingerprint(to)], err = trust.Seal(sealed, []byte(key.String()), to); err != nil {
			return fmt.Errorf("cannot write backup: %w", err)
		}
	}
	archive := zip.NewWriter(w)
	err = add(archive, storeName, m, func(w io.Writer) error {
		return encrypt(w, key.Recipient(), func(w io.Writer) error { return snapshot(w, m) })
	})
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	if len(m.SiteKey) > 0 {
		var locked bytes.Buffer
		err := encrypt(&locked, key.Recipient(), func(w io.Writer) error { _, err := w.Write(m.SiteKey); return err })
		if err != nil {
			return fmt.Errorf("cannot write backup: %w", err)
		}
		m.Level, m.SiteKey = level, locked.Bytes()
	}
	return finish(archive, m, by)
}

// finish writes the entries that vouch for the first.
func finish(archive *zip.Writer, m *Manifest, by *trust.Authority) error {
	document, err := json.MarshalIndent(m, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	signature, err := by.Sign(signed, document)
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	vouched, err := json.MarshalIndent(signature, "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write backup: %w", err)
	}
	for _, entry := range []struct {
		name string
		text []byte
	}{{manifestName, document}, {signatureName, vouched}} {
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

// create begins an entry as it is: what is encrypted does not shrink, and the others are small.
func create(archive *zip.Writer, name string, at time.Time) (io.Writer, error) {
	return archive.CreateHeader(&zip.FileHeader{Name: name, Method: zip.Store, Modified: at.UTC()})
}

// add writes an entry, and its size and digest into the manifest.
func add(archive *zip.Writer, name string, m *Manifest, write func(io.Writer) error) error {
	entry, err := create(archive, name, m.Time)
	if err != nil {
		return err
	}
	digest, size := sha256.New(), counter(0)
	if err := write(io.MultiWriter(entry, digest, &size)); err != nil {
		return err
	}
	m.Size, m.Digest = int64(size), images.Digest("sha256:"+hex.EncodeToString(digest.Sum(nil)))
	return nil
}

type counter int64

func (c *counter) Write(b []byte) (int, error) {
	*c += counter(len(b))
	return len(b), nil
}

func encrypt(w io.Writer, to age.Recipient, write func(io.Writer) error) error {
	encrypted, err := age.Encrypt(w, to)
	if err != nil {
		return err
	}
	// one goroutine and a small window: it runs beside everything else that a controller does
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
