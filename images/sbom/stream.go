package sbom

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"unicode/utf8"
)

// Limits of [ReadPackages]. A package takes less than 1 KiB. The size of a document alone does not limit the memory,
// because each {} in a list decodes to an entire struct.
const (
	maxListBytes  = 4 << 20 // size of the document up to the end of its packages
	maxEntries    = 10_000
	maxEntryBytes = 16 << 10
)

// ReadPackages returns the packages and modules of an SBOM as [Parse] does, but in bounded memory. It skips the files,
// which follow the packages and are most of the document. It reads r to its end, so that r can verify a digest.
func ReadPackages(r io.Reader) (*Inventory, error) {
	head := &io.LimitedReader{R: r, N: maxListBytes}
	in := &Inventory{}
	err := in.decodePackages(json.NewDecoder(head))
	switch {
	case err != nil && head.N == 0:
		err = fmt.Errorf("its packages take more than %d MiB", maxListBytes>>20)
	case err == nil && len(in.Packages) == 0:
		return nil, errNoPackages
	case err == nil:
		_, err = io.Copy(io.Discard, r)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot parse the SBOM: %w", err)
	}
	return in, nil
}

// decodePackages decodes the packages one at a time, and reads no further.
func (in *Inventory) decodePackages(d *json.Decoder) error {
	if found, err := seekField(d, "packages"); !found {
		return err
	}
	if first, err := d.Token(); err != nil || first != json.Delim('[') {
		return errors.Join(errors.New("want a list of packages"), err)
	}
	var text json.RawMessage
	for n := 0; d.More(); n++ {
		if err := d.Decode(&text); err != nil {
			return err
		}
		if n == maxEntries || len(text) > maxEntryBytes || !utf8.Valid(text) {
			return fmt.Errorf("want at most %d packages, each in %d KiB of UTF-8", maxEntries, maxEntryBytes>>10)
		}
		var p spdxPackage
		if err := json.Unmarshal(text, &p); err != nil {
			return err
		}
		switch {
		case len(p.ExternalRefs) == 0: // the image itself, or its recipe
		case p.isModule():
			in.Modules = append(in.Modules, Module{p.Name, p.VersionInfo})
		default:
			in.Packages = append(in.Packages, p.installed())
		}
	}
	_, err := d.Token() // fails if the list is truncated
	return err
}

// seekField reads an object up to the value of one field.
func seekField(d *json.Decoder, name string) (found bool, err error) {
	if first, err := d.Token(); err != nil || first != json.Delim('{') {
		return false, errors.Join(errors.New("want a JSON object"), err)
	}
	for d.More() {
		key, err := d.Token()
		if err != nil || key == name {
			return err == nil, err
		}
		if err := d.Decode(new(json.RawMessage)); err != nil {
			return false, err
		}
	}
	return false, nil
}
