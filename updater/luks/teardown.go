package luks

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
)

// Sizes and offsets in a header (LUKS2 On-Disk Format Specification, section 2.1).
const (
	metadataSize = 256 << 10 // size of each of its two copies, as this package formats them
	binarySize   = 4096
	sequenceAt   = 16
	checksumAt   = 448
)

// CompleteTeardown ends a conversion that lost its power after the last data was encrypted. cryptsetup 2.7 can neither
// resume nor repair that, so this does the rest of its reencrypt_teardown_ok. The volume must be closed.
func (v Volume) CompleteTeardown(ctx context.Context) error {
	text, err := v.run(ctx, nil, cryptsetup, "luksDump", "--dump-json-metadata", v.Device) // it repairs a torn copy
	if err != nil {
		return err
	}
	text = tornDown(text)
	if text == nil {
		return nil
	}
	t, err := v.openTail()
	if err != nil {
		return err
	}
	defer t.Close()
	headers := make([]byte, 2*metadataSize)
	if _, err := t.ReadAt(headers, 0); err != nil {
		return err
	}
	if err := t.write(make([]byte, HeaderSize), t.copy); err != nil {
		return err
	}
	sequence := binary.BigEndian.Uint64(headers[sequenceAt:]) + 1
	for _, at := range []int64{0, metadataSize} {
		header := headers[at:][:metadataSize]
		binary.BigEndian.PutUint64(header[sequenceAt:], sequence)
		clear(header[checksumAt:])
		copy(header[binarySize:], text)
		copy(header[checksumAt:], new(sha256.Sum256(header))[:])
		if err := t.write(header, at); err != nil {
			return err
		}
	}
	return nil
}

// tornDown returns metadata without the remains of a conversion, or nil unless only they are left.
func tornDown(text []byte) []byte {
	var m struct {
		Keyslots map[string]json.RawMessage `json:"keyslots"`
		Tokens   json.RawMessage            `json:"tokens"`
		Segments map[string]map[string]any  `json:"segments"`
		Digests  map[string]map[string]any  `json:"digests"`
		Config   map[string]any             `json:"config"`
	}
	if json.Unmarshal(text, &m) != nil || m.Config["requirements"] == nil ||
		m.Config["json_size"] != fmt.Sprint(metadataSize-binarySize) {
		return nil
	}
	maps.DeleteFunc(m.Segments, func(_ string, s map[string]any) bool {
		return slices.Contains([]string{"[backup-moved-segment]", "[backup-previous]", "[backup-final]"},
			fmt.Sprint(s["flags"]))
	})
	maps.DeleteFunc(m.Digests, func(_ string, d map[string]any) bool {
		return fmt.Sprint(d["keyslots"]) != "["+clearSlot+"]"
	})
	data := m.Segments["0"]
	if len(m.Segments) != 1 || data["type"] != "crypt" || data["flags"] != nil || len(m.Digests) != 1 {
		return nil
	}
	for _, d := range m.Digests {
		d["segments"] = []string{"0"}
	}
	m.Keyslots = map[string]json.RawMessage{clearSlot: m.Keyslots[clearSlot]}
	delete(m.Config, "requirements")
	text, _ = json.Marshal(m) // it was just parsed
	return text
}
