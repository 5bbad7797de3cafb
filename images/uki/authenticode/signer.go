package authenticode

import (
	"encoding/binary"
	"io"

	"golang.org/x/crypto/cryptobyte"

	"roost/images"
)

// Signer returns the digest of the first certificate in the first signature of a PE32+ file, without verifying it. It
// returns "" for a file that is unsigned or damaged, and an error only if reading fails. If r can seek, it reads only
// the headers and the signature.
func Signer(r io.Reader) (images.Digest, error) {
	const (
		headers   = 512 // the smallest file alignment
		peOffset  = 0x3c
		directory = 24 + 112 + 4*8 // of the certificate table, from the PE signature
	)
	head, err := io.ReadAll(io.LimitReader(r, headers))
	if err != nil || len(head) < headers || string(head[:2]) != "MZ" {
		return "", err
	}
	entry := int64(binary.LittleEndian.Uint32(head[peOffset:])) + directory
	if entry+8 > headers {
		return "", nil
	}
	skip := int64(binary.LittleEndian.Uint32(head[entry:])) + certHeader - headers
	if skip < 0 {
		return "", nil
	}
	if seeker, ok := r.(io.Seeker); ok {
		_, err = seeker.Seek(skip, io.SeekCurrent)
	} else {
		_, err = io.Copy(io.Discard, io.LimitReader(r, skip))
	}
	if err != nil {
		return "", err
	}
	der, err := io.ReadAll(io.LimitReader(r, 64<<10))
	if cert := cryptobyte.String(der); enterCertificate(&cert) {
		return images.DigestOf(cert), err
	}
	return "", err
}
