package linux

import (
	"crypto/ecdsa"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"roost/images"
	"roost/images/durable"
	"roost/images/release"
)

// ReleaseKeys returns the keys that the running image trusts to sign releases.
func ReleaseKeys(root string) ([]*ecdsa.PublicKey, error) {
	b, err := os.ReadFile(filepath.Join("/", root, ReleaseKeysFile))
	if err != nil {
		return nil, fmt.Errorf("cannot read the image's release keys: %w", err)
	}
	return release.ParseKeys(b)
}

// ImageSigners returns the signers of the running release, as its document has them, or nil if it has none.
func ImageSigners(root string) (s *images.Signers, err error) {
	if _, err := durable.ReadJSON(os.ReadFile, filepath.Join("/", root, images.SignersPath), &s); err != nil {
		return nil, fmt.Errorf("cannot read the image's signers: %w", err)
	}
	for _, program := range images.EncryptionPrograms() {
		if _, err := os.Lstat(filepath.Join("/", root, program)); err != nil && s != nil {
			s.Policy = ""
		}
	}
	return s, nil
}

// ImageComponents returns the components of the running release.
func ImageComponents(root string) (list []images.Component, err error) {
	path := filepath.Join("/", root, images.ComponentsPath)
	if _, err := durable.ReadJSON(os.ReadFile, path, &list); err != nil {
		return nil, fmt.Errorf("cannot read the image's components: %w", err)
	}
	return list, nil
}

// SitePins returns the fingerprints of the site root CAs that the running image trusts. With no pins, the host trusts
// the first root that it sees.
func SitePins(root string) (pins []images.Digest, err error) {
	b, err := os.ReadFile(filepath.Join("/", root, sitePinsFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the image's site pins: %w", err)
	}
	for _, line := range strings.Split(string(b), "\n") {
		line = strings.TrimSpace(line)
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		pin, err := images.ParseDigest(line)
		if err != nil {
			return nil, fmt.Errorf("cannot read the image's site pins: %w", err)
		}
		pins = append(pins, pin)
	}
	return pins, nil
}
