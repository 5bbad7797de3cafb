// Package directory reads and creates the files with which a hub starts: its key and the fleet's charter. It also
// records which database engine the hub uses.
//
// It is separate from package hub so that a computer can prepare a hub without linking a database driver.
package directory

import (
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"roost/appliance/api"
	"roost/appliance/trust"
	"roost/images/durable"
)

const (
	keyFile     = "hub.key"
	charterFile = "charter.json"
	engineFile  = "engine"
)

// Identity is the key of a hub, and a charter that names it. The hub's database may have a newer charter.
type Identity struct {
	Key     *ecdsa.PrivateKey
	Charter *api.SignedDocument
}

// Exists reports whether a directory has a hub's key.
func Exists(path string) bool {
	_, err := os.Stat(filepath.Join(path, keyFile))
	return err == nil
}

// Create writes an identity to a directory that has none.
func Create(path string, id Identity) error {
	if Exists(path) {
		return fmt.Errorf("cannot create hub: %s already has one", path)
	}
	key, keyErr := trust.EncodeKey(id.Key)
	charter, charterErr := json.Marshal(id.Charter)
	dir, err := durable.Open(path, 0o600)
	if err = errors.Join(keyErr, charterErr, err); err == nil {
		err = dir.Write(charterFile, charter)
	}
	if err == nil {
		err = dir.Create(keyFile, key)
	}
	if err != nil {
		return fmt.Errorf("cannot create hub: %w", err)
	}
	return nil
}

// Read reads the identity in a directory.
func Read(path string) (id Identity, err error) {
	key, err := os.ReadFile(filepath.Join(path, keyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return id, fmt.Errorf("cannot open hub: %s has none; create one with roost hub init", path)
	}
	if err == nil {
		id.Key, err = trust.ParseKey(key)
	}
	var charter []byte
	if err == nil {
		charter, err = os.ReadFile(filepath.Join(path, charterFile))
	}
	if err == nil {
		id.Charter = &api.SignedDocument{}
		err = json.Unmarshal(charter, id.Charter)
	}
	if err != nil {
		return id, fmt.Errorf("cannot open hub in %s: %w", path, err)
	}
	return id, nil
}

// SetEngine records the database engine that has the hub's data.
func SetEngine(path, engine string) error {
	dir, err := durable.Open(path, 0o600)
	if err != nil {
		return err
	}
	return dir.Write(engineFile, []byte(engine))
}

// Engine returns the database engine that has the hub's data, or "" before its first start or restore.
func Engine(path string) (string, error) {
	text, err := os.ReadFile(filepath.Join(path, engineFile))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}
