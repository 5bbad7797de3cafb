package keys

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"roost/images"
	"roost/images/durable"
)

// Phase is the phase of a rotation. It determines the keys of the releases that the set builds.
type Phase string

// The phases, in order. Without a rotation, the phase is empty.
const (
	Introduce Phase = "introduce" // the old keys sign, and hosts begin to trust the new ones
	Switch    Phase = "switch"    // the new keys sign, and hosts trust both
	Retire    Phase = "retire"    // hosts stop trusting the old keys
)

const (
	rotationFile = "rotation.json"
	nextDir      = "next"    // the new keys, until they have replaced the old ones
	retiredDir   = "retired" // the replaced keys, by the start of their rotation
)

// Rotation is the replacement of some keys of a set. It contains no secret.
type Rotation struct {
	Phase   Phase     `json:"phase,omitempty"`
	Started time.Time `json:"started,omitzero"`
	// Takeover means that the old keys are a publisher's, and the new ones those that the set already has.
	Takeover bool `json:"takeover,omitempty"`
	// The certificates or public keys in DER, by name.
	Old map[string][]byte `json:"old,omitempty"`
	New map[string][]byte `json:"new,omitempty"`
	// Updates remain after the rotation, so that any later release can update a host that has missed it.
	Updates []images.KeyUpdate `json:"updates,omitempty"`
}

// Replaces returns the IDs of the old and the new key with this name, if the rotation replaces it.
func (r Rotation) Replaces(use string) (from, to images.Digest, ok bool) {
	return images.DigestOf(r.Old[use]), images.DigestOf(r.New[use]), r.New[use] != nil
}

// Rotation returns the state of the set's rotation. The caller must not modify it.
func (s *Set) Rotation() Rotation { return s.rotation }

// NewReleaseKeyFile returns the file with the newest public release key.
func (s *Set) NewReleaseKeyFile() string {
	if path := filepath.Join(s.dir, nextDir, releasePub); s.rotation.Phase != "" && exists(path) {
		return path
	}
	return filepath.Join(s.dir, releasePub)
}

// trusted returns the keys with this name that hosts must accept in the current phase.
func (s *Set) trusted(use string) [][]byte {
	if r := s.rotation; r.New[use] != nil && r.Phase != Retire {
		return [][]byte{r.Old[use], r.New[use]}
	}
	return [][]byte{s.keys[use].der}
}

func readRotation(dir string) (r Rotation, err error) {
	path := filepath.Join(dir, rotationFile)
	if _, err := durable.ReadJSON(os.ReadFile, path, &r); err != nil {
		return r, fmt.Errorf("cannot read %s: %w; restore it from a copy of the key set", path, err)
	}
	if !slices.Contains([]Phase{"", Introduce, Switch, Retire}, r.Phase) {
		return r, fmt.Errorf("cannot read %s: unknown phase %q", path, r.Phase)
	}
	return r, nil
}

func (s *Set) save(r Rotation) error {
	data, err := json.MarshalIndent(r, "", "  ")
	if err != nil {
		return err
	}
	return replace(s.dir, file{rotationFile, append(data, '\n'), 0o600})
}

// Start begins to replace some of the keys Release, DB and Policy: by those of a signing command, or by new ones if
// command is empty. Like the other steps of a rotation, it changes only the directory, so open the set again.
func (s *Set) Start(uses []string, command string) error {
	r, err := s.newRotation()
	if err != nil {
		return err
	}
	// Firmware finds a certificate by its subject, so that must differ from all earlier ones.
	owner := fmt.Sprintf("%s %s", strings.TrimSuffix(s.keys[PK].cert.Subject.CommonName, " "+PK),
		r.Started.Format("20060102T150405"))
	next := filepath.Join(s.dir, nextDir)
	for _, use := range slices.Compact(slices.Sorted(slices.Values(uses))) {
		if err := s.checkReplaceable(use, command); err != nil {
			return err
		}
		files, err := generate(use, owner, command)
		if err == nil {
			err = replace(next, files...)
		}
		if err != nil {
			return err
		}
		p, err := load(next, use)
		if err != nil {
			return err
		}
		if sameKey(p, s.keys[use]) {
			return fmt.Errorf("cannot rotate the %s key: the signing command has the current one; generate another", use)
		}
		r.Old[use] = s.keys[use].der
		r.New[use] = p.der
	}
	return s.begin(r)
}

func (s *Set) checkReplaceable(use, command string) error {
	switch _, isExternal := s.keys[use].signer.(*external); {
	case use != Release && use != DB && use != Policy:
		return fmt.Errorf("cannot rotate %q: want %s, %s or %s", use, Release, DB, Policy)
	case s.keys[use].signer == nil:
		return errors.New("cannot rotate the policy key: the set has none; run roost keys add-policy")
	case isExternal && command == "":
		return fmt.Errorf("cannot rotate the %s key: it is in a token; select the new one with --command", use)
	}
	return nil
}

// TakeOver begins to replace the keys that a publisher has exported to dir by those of the set.
func (s *Set) TakeOver(dir string) error {
	r, err := s.newRotation()
	if err != nil {
		return err
	}
	r.Takeover = true
	for _, use := range []string{Release, DB} {
		p, err := loadPublic(dir, use)
		if err != nil {
			return fmt.Errorf("cannot read the publisher's keys: %w", err)
		}
		if sameKey(p, s.keys[use]) {
			return fmt.Errorf("cannot replace the keys in %s: its %s key is your own", dir, use)
		}
		r.Old[use] = p.der
		r.New[use] = s.keys[use].der
	}
	return s.begin(r)
}

// newRotation also removes the keys of a start that failed.
func (s *Set) newRotation() (Rotation, error) {
	if s.rotation.Phase != "" {
		return Rotation{}, errors.New("cannot start a rotation: one is in progress; see roost keys rotate status")
	}
	return Rotation{
		Phase: Introduce, Started: time.Now().UTC().Truncate(time.Second), Updates: slices.Clone(s.rotation.Updates),
		Old: map[string][]byte{}, New: map[string][]byte{},
	}, os.RemoveAll(filepath.Join(s.dir, nextDir))
}

func (s *Set) begin(r Rotation) error {
	if _, to, ok := r.Replaces(DB); ok {
		update, err := s.appendUpdate(DB, r.New[DB])
		if err != nil {
			return err
		}
		r.Updates = append(without(r.Updates, to), update)
	}
	return s.save(r)
}

func without(updates []images.KeyUpdate, cert images.Digest) []images.KeyUpdate {
	return slices.DeleteFunc(slices.Clone(updates), func(u images.KeyUpdate) bool { return u.Certificate == cert })
}

// ErrNoRotation is returned for a step of a rotation that has not started.
var ErrNoRotation = errors.New("no rotation is in progress; begin one with roost keys rotate start")

// Advance enters the next phase, or ends the rotation. The caller has checked that the hosts are ready.
func (s *Set) Advance() error {
	r := s.rotation
	switch r.Phase {
	case Introduce:
		if !r.Takeover {
			if err := s.copyKeys(".", filepath.Join(retiredDir, r.Started.Format("20060102T150405"))); err != nil {
				return err
			}
			if err := s.checkNext(); err != nil {
				return err
			}
		}
		r.Phase = Switch
		if err := s.save(r); err != nil {
			return err
		}
		return s.promote()
	case Switch:
		if err := s.promote(); err != nil { // in case it was interrupted
			return err
		}
		if from, _, ok := r.Replaces(DB); ok {
			update, err := s.appendUpdate(dbx, r.Old[DB])
			if err != nil {
				return err
			}
			r.Updates = append(without(r.Updates, from), update)
		}
		r.Phase = Retire
		return s.save(r)
	case Retire:
		return s.save(Rotation{Updates: r.Updates})
	}
	return ErrNoRotation
}

// Abort ends a rotation whose new keys have signed nothing, and deletes them.
func (s *Set) Abort() error {
	r := s.rotation
	if r.Phase == "" {
		return ErrNoRotation
	}
	if r.Phase != Introduce {
		return errors.New("cannot abort the rotation: releases may have the new keys; finish it, and rotate again")
	}
	if _, to, ok := r.Replaces(DB); ok && !r.Takeover {
		r.Updates = without(r.Updates, to)
	}
	if err := s.save(Rotation{Updates: r.Updates}); err != nil {
		return err
	}
	return os.RemoveAll(filepath.Join(s.dir, nextDir))
}

func (s *Set) checkNext() error {
	for use, der := range s.rotation.New {
		if p, err := load(filepath.Join(s.dir, nextDir), use); err != nil || !slices.Equal(p.der, der) {
			return errors.Join(fmt.Errorf("cannot switch keys: the new %s key is missing or damaged; restore it, "+
				"or run roost keys rotate abort", use), err)
		}
	}
	return nil
}

// dirOf returns the directory of the key that signs. While promote is incomplete, that is still nextDir.
func (s *Set) dirOf(use string) string {
	next := filepath.Join(s.dir, nextDir)
	if s.rotation.Phase == Switch && s.rotation.New[use] != nil && exists(next) {
		return next
	}
	return s.dir
}

// promote replaces the files of the old keys by those of the new ones. It may be repeated.
func (s *Set) promote() error {
	next := filepath.Join(s.dir, nextDir)
	if exists(next) {
		if err := s.copyKeys(nextDir, "."); err != nil {
			return err
		}
		if err := errors.Join(os.Rename(next, next+".done"), syncDir(s.dir)); err != nil {
			return err
		}
	}
	return os.RemoveAll(next + ".done")
}

// copyKeys makes the files of the rotated keys in one subdirectory equal to those in another.
func (s *Set) copyKeys(from, to string) error {
	for use := range s.rotation.New {
		for _, name := range filesOf(use) {
			data, err := os.ReadFile(filepath.Join(s.dir, from, name))
			if errors.Is(err, fs.ErrNotExist) {
				err = os.RemoveAll(filepath.Join(s.dir, to, name))
			} else if err == nil {
				err = replace(filepath.Join(s.dir, to), file{name, data, 0o600})
			}
			if err != nil {
				return fmt.Errorf("cannot move the %s key: %w", use, err)
			}
		}
	}
	return nil
}

// replace writes each file atomically, and creates the directory if necessary.
func replace(path string, files ...file) error {
	for _, f := range files {
		dir, err := durable.Open(path, f.mode)
		if err == nil {
			err = dir.Write(f.name, f.data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
