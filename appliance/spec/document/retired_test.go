package document_test

import (
	"encoding/json"
	"strings"
	"testing"

	"roost/appliance/spec"
	"roost/appliance/spec/document"
)

func TestRetiredSettingIsDropped(t *testing.T) {
	const file = `{"kubernetes": {"podMTU": 1400, "encryptForWitness": true}}`
	stored := &spec.SiteConfig{}
	read := &spec.SiteConfig{}
	if err := json.Unmarshal([]byte(file), stored); err != nil {
		t.Fatal(err)
	}
	if err := document.Read([]byte(file), read); err != nil {
		t.Fatal(err)
	}
	changes, err := document.ReadPatch[spec.SiteConfig]([]byte(file))
	if err != nil {
		t.Fatal(err)
	}
	patched, err := new(spec.SiteConfig).Patched(changes)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []*spec.SiteConfig{stored, read, patched} {
		text, _ := json.Marshal(c)
		if c.CheckKnown() != nil || !strings.Contains(string(text), `"kubernetes":{"podMTU":1400}`) {
			t.Errorf("got %s, %v", text, c.CheckKnown())
		}
	}
}
