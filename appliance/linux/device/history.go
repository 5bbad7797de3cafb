package device

import (
	"encoding/json"
	"maps"
	"path/filepath"

	"roost/appliance/spec"
	"roost/images/durable"
)

// history is what the host remembers of its cards across boots, by PCI address.
type history map[string]record

// record is the history of one card.
type record struct {
	Entry    spec.Device `json:"entry"`
	Attempts int         `json:"attempts,omitempty"` // binds of this entry that began and did not return
	// Given is set once an owner has had the card. The data on its disks is then the owner's.
	Given bool `json:"given,omitempty"`
}

// maxAttempts allows for one power cut during a bind.
const maxAttempts = 2

// readHistory returns the history of the cards in a list, and forgets the others. A damaged file counts as empty.
func readHistory(root string, list spec.Devices) history {
	h := history{}
	_ = readFile(root, historyDir+"/"+historyFile, &h)
	known := len(h)
	maps.DeleteFunc(h, func(address string, r record) bool {
		d := list.At(address)
		return d == nil || d.ID != r.Entry.ID
	})
	if len(h) < known {
		h.save(root)
	}
	return h
}

// save ignores errors, because a full disk must not keep devices from their owners.
func (h history) save(root string) {
	dir, err := durable.Open(filepath.Join(root, historyDir), 0o600)
	if err != nil {
		return
	}
	if len(h) == 0 {
		_ = dir.Remove(historyFile)
	} else if text, err := json.Marshal(h); err == nil {
		_ = dir.Write(historyFile, text)
	}
}

// attempts returns how often the bind of an entry has stopped the host.
func (h history) attempts(d spec.Device) int {
	if r := h[d.PCI]; r.Entry == d {
		return r.Attempts
	}
	return 0
}

// attempt calls bind, and records durably that it has begun until it returns.
func (h history) attempt(root string, d spec.Device, bind func() error) error {
	given := h[d.PCI].Given
	h[d.PCI] = record{Entry: d, Attempts: h.attempts(d) + 1, Given: given}
	h.save(root)
	err := bind()
	h[d.PCI] = record{Entry: d, Given: given || err == nil}
	h.save(root)
	return err
}
