package luks

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"os"
	"slices"
	"strconv"

	"roost/images"
)

const (
	recordType  = "roost-recovery" // frozen: type of the token
	recordToken = "31"             // frozen
	clearSlot   = "31"             // frozen: key slot of the clear key

	restartsType  = "roost-restarts" // frozen: type of the token
	restartsToken = "30"             // frozen
)

// Header is the metadata of an encrypted volume. Anyone with the disk can read and change it.
type Header struct {
	Converting bool            // part of the data is not encrypted yet
	Percent    int             // the part that is
	Clear      bool            // the key of [Volume.ClearKey] opens the volume
	Slots      []Slot          // key slots of the TPM
	Record     json.RawMessage // see [Volume.SetRecord]; nil if there is none
	Restarts   uint8           // see [Volume.SetRestarts]

	complete bool // all data and all keys are encrypted as Format does it
}

// Slot is a key slot whose key is sealed to the TPM.
type Slot struct {
	ID images.Digest // digest of the sealed key; numbers are reused

	token, keyslot string
}

// metadata is the JSON area of a header (LUKS2 On-Disk Format Specification, section 3).
type metadata struct {
	Keyslots map[string]map[string]json.RawMessage
	Segments map[string]map[string]any
	Tokens   map[string]token
}

type token struct {
	Type     string          `json:"type"`
	Keyslots []string        `json:"keyslots"`
	Blob     json.RawMessage `json:"tpm2-blob,omitempty"`
	Record   json.RawMessage `json:"record,omitempty"`
}

// Encrypted reports whether the volume has a LUKS header. The second copy counts unless there is an ext4 superblock.
func (v Volume) Encrypted() (bool, error) {
	head, err := v.head()
	has := func(at int, magic string) bool { return bytes.HasPrefix(head[at:], []byte(magic)) }
	return has(0, "LUKS\xba\xbe") || has(metadataSize, "SKUL\xba\xbe") && !has(1080, "\x53\xef"), err
}

// ClearKey returns the public key of a conversion, which is the volume's UUID. cryptsetup cannot enroll a TPM before
// all data is encrypted.
func (v Volume) ClearKey() (string, error) {
	head, err := v.head()
	return string(head[168:][:36]), err
}

func (v Volume) head() ([]byte, error) {
	head := make([]byte, metadataSize+512)
	f, err := os.Open(v.Root + v.Device)
	if err == nil {
		defer f.Close()
		_, err = f.ReadAt(head, 0)
	}
	if err != nil {
		return head, fmt.Errorf("cannot read the state partition: %w", err)
	}
	return head, nil
}

// Header reads the header of an encrypted volume.
func (v Volume) Header(ctx context.Context) (*Header, error) { return v.dump(ctx, nil, v.Device) }

func (v Volume) dump(ctx context.Context, inputs []string, path string) (*Header, error) {
	text, err := v.run(ctx, inputs, cryptsetup, "luksDump", "--dump-json-metadata", path)
	if err != nil {
		return nil, err
	}
	size, _, err := v.geometry()
	if err != nil {
		return nil, err
	}
	return parseHeader(text, size)
}

// parseHeader parses the metadata of a volume of size bytes.
func parseHeader(text []byte, size int64) (*Header, error) {
	// A struct would also accept "Segments", which cryptsetup ignores.
	var sections map[string]json.RawMessage
	var m metadata
	err := json.Unmarshal(text, &sections)
	for name, section := range map[string]any{"keyslots": &m.Keyslots, "segments": &m.Segments, "tokens": &m.Tokens} {
		if err == nil {
			err = json.Unmarshal(sections[name], section)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("cannot parse the LUKS header: %w", err)
	}
	data := m.Segments["0"]
	h := &Header{Clear: m.Keyslots[clearSlot] != nil}
	h.complete = len(m.Segments) == 1 && data["type"] == "crypt" && data["encryption"] == cipher &&
		data["offset"] == strconv.Itoa(HeaderSize) && data["iv_tweak"] == "0" && data["integrity"] == nil
	for _, slot := range m.Keyslots {
		var area map[string]any
		h.Converting = h.Converting || string(slot["type"]) == `"reencrypt"`
		h.complete = h.complete && json.Unmarshal(slot["area"], &area) == nil && area["encryption"] == cipher
	}
	plain := 0.0
	for _, s := range m.Segments {
		if n, _ := strconv.ParseUint(fmt.Sprint(s["size"]), 10, 64); s["type"] == "linear" && s["flags"] == nil {
			plain += float64(n)
		}
	}
	h.Percent = int(100 * max(0, 1-plain/float64(max(size, 1))))
	for _, id := range slices.Sorted(maps.Keys(m.Tokens)) {
		switch t := m.Tokens[id]; {
		case t.Type == "systemd-tpm2" && len(t.Keyslots) == 1:
			h.Slots = append(h.Slots, Slot{ID: images.DigestOf(t.Blob), token: id, keyslot: t.Keyslots[0]})
		case t.Type == recordType && id == recordToken:
			h.Record = t.Record
		case t.Type == restartsType && id == restartsToken:
			if json.Unmarshal(t.Record, &h.Restarts) != nil {
				h.Restarts = math.MaxUint8 // a damaged count must not permit more restarts
			}
		}
	}
	return h, nil
}

// SetRecord atomically stores a JSON document in the header, where it can be read without a key.
func (v Volume) SetRecord(ctx context.Context, record json.RawMessage) error {
	return v.setToken(ctx, recordToken, recordType, record)
}

// SetRestarts atomically stores how often the host has restarted since the volume was last open. It needs no key.
// An EFI variable would not do: some firmware accepts one and loses it at a reset, so the count would never grow.
func (v Volume) SetRestarts(ctx context.Context, n uint8) error {
	return v.setToken(ctx, restartsToken, restartsType, fmt.Append(nil, n))
}

func (v Volume) setToken(ctx context.Context, id, kind string, record json.RawMessage) error {
	text, err := json.Marshal(token{Type: kind, Keyslots: []string{}, Record: record})
	if err == nil {
		_, err = v.run(ctx, []string{string(text)}, cryptsetup,
			"token", "import", "--token-id="+id, "--token-replace", "--json-file="+input(0), v.Device)
	}
	return err
}
