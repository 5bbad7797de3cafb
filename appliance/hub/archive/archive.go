// Package archive writes and restores the backup of a hub. It is separate from package hub, which needs Linux, because
// an admin restores a backup on the computer that has the fleet key.
//
// An archive is the backup of a hub. Its first line is an archiveHeader. The rest is encrypted (age-encryption.org/v1)
// and compressed, and has an archiveIdentity and the database's rows as JSON. Only the fleet key and the spare key
// open it, because it contains the hub's key and the secrets of receivers.
package archive

import (
	"bufio"
	"cmp"
	"compress/gzip"
	"context"
	"crypto/ecdsa"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"filippo.io/age"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/campaign"
	"roost/appliance/hub/database"
	"roost/appliance/hub/directory"
	"roost/appliance/trust"
)

type archiveHeader struct {
	Schema int    `json:"schema"` // 1
	Key    []byte `json:"key"`    // the age identity, sealed for the fleet key

	Spare []byte `json:"spare,omitempty"` // the same, for the spare key
}

type archiveIdentity struct {
	Key     []byte              `json:"key"` // PEM
	Charter *api.SignedDocument `json:"charter"`
}

const archivePurpose = "hub backup"

// Write writes the backup of a hub, for the keys that the charter of id names.
func Write(ctx context.Context, w io.Writer, id directory.Identity, db *database.DB) error {
	encrypted, err := startArchive(w, id.Charter)
	if err != nil {
		return fmt.Errorf("cannot back up hub: %w", err)
	}
	compressed := gzip.NewWriter(encrypted)
	encoder := json.NewEncoder(compressed)
	key, err := trust.EncodeKey(id.Key)
	if err == nil {
		err = encoder.Encode(archiveIdentity{key, id.Charter})
	}
	if err == nil {
		err = db.Scan(ctx, database.Tables(), func(row database.Row) error { return encoder.Encode(row) })
	}
	if err = errors.Join(err, compressed.Close(), encrypted.Close()); err != nil {
		return fmt.Errorf("cannot back up hub: %w", err)
	}
	return nil
}

func startArchive(w io.Writer, signed *api.SignedDocument) (io.WriteCloser, error) {
	f, err := charter.Open(signed.Key, api.FleetDocuments{Charter: signed})
	if err != nil {
		return nil, err
	}
	identity, err := age.GenerateX25519Identity()
	if err != nil {
		return nil, err
	}
	header := archiveHeader{Schema: 1}
	for key, sealed := range map[string]*[]byte{f.Charter.Fleet: &header.Key, f.Spare: &header.Spare} {
		if public, invalid := trust.ReadKey(key); invalid == nil && err == nil { // the spare key may be empty
			*sealed, err = trust.Seal(archivePurpose, []byte(identity.String()), public)
		}
	}
	if err == nil {
		err = json.NewEncoder(w).Encode(header)
	}
	if err != nil {
		return nil, err
	}
	return age.Encrypt(w, identity.Recipient())
}

// Restore fills an empty database of either engine from a backup. If the directory has a key and a charter, as it does
// after a theft, they are kept. Open campaigns are paused, because they may have been aborted since.
func Restore(ctx context.Context, at database.Location, r io.Reader, fleetKey *ecdsa.PrivateKey) error {
	decoder, id, err := openArchive(r, fleetKey)
	if err != nil {
		return fmt.Errorf("cannot restore hub: %w", err)
	}
	if !directory.Exists(at.Dir) {
		if err := directory.Create(at.Dir, id); err != nil {
			return err
		}
	}
	db, err := database.Open(ctx, at)
	if err != nil {
		return err
	}
	defer db.Close()
	err = db.Import(ctx, func() (change database.Change, more bool, err error) {
		var row database.Row
		if err := decoder.Decode(&row); errors.Is(err, io.EOF) {
			return change, false, nil
		} else if err != nil || !slices.Contains(database.Tables(), row.Table) {
			return change, false, errors.Join(errors.New("the backup is damaged, or from a newer release"), err)
		}
		change = database.Change{Table: row.Table, ID: row.ID, Group: row.Group, Value: row.Body}
		var c api.Campaign
		if row.Table == database.Campaigns && json.Unmarshal(row.Body, &c) == nil && campaign.Proceeds(&c) {
			c.State = api.Paused
			c.SetReason("", "the hub was restored from a backup")
			c.Changed = time.Now()
			change.Value = c
		}
		return change, true, nil
	})
	if err == nil {
		err = directory.SetEngine(at.Dir, at.Engine())
	}
	if err != nil {
		return fmt.Errorf("cannot restore hub: %w", err)
	}
	return nil
}

func openArchive(r io.Reader, fleetKey *ecdsa.PrivateKey) (_ *json.Decoder, id directory.Identity, err error) {
	buffered := bufio.NewReader(r)
	line, _ := buffered.ReadSlice('\n') // a long or missing line fails to parse
	var header archiveHeader
	if json.Unmarshal(line, &header) != nil || header.Schema != 1 {
		return nil, id, errors.New("the file is not a backup of a hub, or is from a newer release")
	}
	secret, err := trust.Unseal(archivePurpose, header.Key, fleetKey)
	if err != nil {
		secret, err = trust.Unseal(archivePurpose, header.Spare, fleetKey)
	}
	if err != nil {
		return nil, id, errors.New("the backup belongs to another fleet key")
	}
	identity, err := age.ParseX25519Identity(strings.TrimSpace(string(secret)))
	var plain io.Reader
	if err == nil {
		plain, err = age.Decrypt(buffered, identity)
	}
	if err == nil {
		plain, err = gzip.NewReader(plain)
	}
	if err != nil {
		return nil, id, fmt.Errorf("the backup is damaged: %w", err)
	}
	decoder := json.NewDecoder(plain)
	stored := archiveIdentity{}
	if err = decoder.Decode(&stored); err == nil {
		err = checkCharterOf(&fleetKey.PublicKey, stored.Charter)
	}
	id.Charter = stored.Charter
	if err == nil {
		id.Key, err = trust.ParseKey(stored.Key)
	}
	return decoder, id, err
}

// checkCharterOf returns an error unless a charter is valid, and has a key as its fleet key or spare key.
func checkCharterOf(key *ecdsa.PublicKey, signed *api.SignedDocument) error {
	f, err := charter.Open(cmp.Or(signed, &api.SignedDocument{}).Key, api.FleetDocuments{Charter: signed})
	if err != nil {
		return err
	}
	return charter.UseKey(new(f.Charter), key)
}
