package slot

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"roost/images"
	"roost/images/durable"
)

// Installed records a release in one of the host's slots. The root image cannot contain this record, because the
// manifest's digest depends on the image.
type Installed struct {
	Manifest images.Digest  `json:"manifest"` // identity of the release; empty when the record was lost
	Name     string         `json:"name"`
	Version  images.Version `json:"version"`
	RootHash string         `json:"rootHash"`
	UKI      images.Part    `json:"uki"`
	File     string         `json:"file"` // name of the UKI without counters and ".efi"

	// Declaration is nil if the installer wrote the record. It has no level if release 0.4 did.
	Declaration *images.Declaration `json:"declaration,omitempty"`
	// Signers is nil if they are unknown.
	Signers *images.Signers `json:"signers,omitempty"`
}

// Records is the file slots.json, which lists the releases in the host's slots, newest record first. Releases that
// differ only in the UKI share a slot.
type Records struct {
	Dir *durable.Dir
}

const recordsFile = "slots.json"

// List returns all records; none when the file is missing.
func (r Records) List() ([]Installed, error) {
	data, err := r.Dir.Read(recordsFile)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	var list []Installed
	if err := json.Unmarshal(data, &list); err != nil {
		return nil, fmt.Errorf("cannot read %s: %w", recordsFile, err)
	}
	return list, nil
}

// Put records a release and drops the records for which keep returns false.
func (r Records) Put(installed Installed, keep func(Installed) bool) error {
	list, err := r.List()
	if err != nil {
		list = nil // a damaged file must not block updates; the partition table has most of the data
	}
	list = slices.DeleteFunc(list, func(i Installed) bool { return i.Manifest == installed.Manifest || !keep(i) })
	data, err := json.MarshalIndent(append([]Installed{installed}, list...), "", "  ")
	if err != nil {
		return fmt.Errorf("cannot write %s: %w", recordsFile, err)
	}
	return r.Dir.Write(recordsFile, append(data, '\n'))
}
