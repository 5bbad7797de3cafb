package sbom

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
)

// maxPackageBytes limits the part of a document that [ReadPackages] decodes. A package takes less than 1 KiB.
const maxPackageBytes = 8 << 20

// ReadPackages returns the packages of an SBOM as [Parse] does, but in bounded memory. It skips the files, which
// follow the packages and are most of the document. It reads r to its end, so that r can verify a digest.
func ReadPackages(r io.Reader) ([]Package, error) {
	var doc document
	err := decodeField(json.NewDecoder(io.LimitReader(r, maxPackageBytes)), "packages", &doc.Packages)
	if err == nil {
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot parse the SBOM: %w", err)
	}
	in, err := doc.inventory()
	if err != nil {
		return nil, err
	}
	return in.Packages, nil
}

// decodeField decodes one field of an object, and reads no further.
func decodeField(d *json.Decoder, name string, out any) error {
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return errors.Join(errors.New("want a JSON object"), err)
	}
	for d.More() {
		key, err := d.Token()
		if err != nil {
			return err
		}
		if key == name {
			return d.Decode(out)
		}
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return err
		}
	}
	return nil
}
