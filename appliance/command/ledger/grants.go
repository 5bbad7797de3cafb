package ledger

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"roost/appliance/command/jsonfile"
	"roost/appliance/setup"
	"roost/images"
)

// Replacement is this computer's record of the last replacement of a site.
type Replacement struct {
	Pending        bool            `json:"pending,omitempty"` // the data may not be restored yet
	Backup         images.Digest   `json:"backup"`
	Former         images.Digest   `json:"former"`                   // CA of the old host
	Retired        []images.Digest `json:"retired"`                  // all CAs but the spare's
	CephGeneration int64           `json:"cephGeneration,omitempty"` // generation in the backup
	AsOf           time.Time       `json:"asOf,omitzero"`            // time of the spare's backups; zero: the newest
}

// Grants records the grants for a site's first controller, next to its site file.
type Grants struct {
	Root        string          `json:"root"`        // the directory may get another site
	Authorities []images.Digest `json:"authorities"` // authorities of all grants
	Installed   bool            `json:"installed,omitempty"`

	Replacement Replacement `json:"replacement,omitzero"`

	dir string
}

// GrantsFile is the name of the file with the [Grants].
const GrantsFile = "grants.json"

// ReadGrants returns the record in a directory. It is empty if there is none for the site with that root certificate.
func ReadGrants(dir, root string) (*Grants, error) {
	log := &Grants{dir: dir}
	if err := jsonfile.Read(filepath.Join(dir, GrantsFile), log); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	if log.Root != root {
		log = &Grants{Root: root, dir: dir}
	}
	return log, nil
}

// Save durably writes the record to the directory from which it was read.
func (l *Grants) Save() error { return jsonfile.Write(l.dir, GrantsFile, l) }

// Add records the CA of the next grant, and returns the earlier ones.
func (l *Grants) Add(m *setup.Machine) ([]images.Digest, error) {
	next, err := m.Authority()
	if err != nil {
		return nil, err
	}
	earlier := slices.DeleteFunc(l.Authorities, func(ca images.Digest) bool { return ca == next })
	l.Authorities = append(slices.Clone(earlier), next)
	return earlier, l.Save()
}

// SortedDigests returns the union of lists of CAs, in order.
func SortedDigests(lists ...[]images.Digest) []images.Digest {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}
