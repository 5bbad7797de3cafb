package luks

import (
	"strings"
	"testing"
)

const goodHeader = `{"keyslots":{"1":{"type":"luks2","area":{"encryption":"aes-xts-plain64"}}},
"tokens":{"0":{"type":"systemd-tpm2","keyslots":["1"],"tpm2-blob":"AA"},"1":{"type":"systemd-tpm2","keyslots":[]}},
"segments":{"0":{"type":"crypt","offset":"16777216","iv_tweak":"0","encryption":"aes-xts-plain64"}}}`

func TestCompleteHeader(t *testing.T) {
	if h, err := parseHeader([]byte(goodHeader), 1<<30); err != nil || !h.complete || len(h.Slots) != 1 {
		t.Fatalf("got %+v, %v", h, err)
	}
	for from, to := range map[string]string{
		`"type":"crypt"`:     `"type":"linear","Type":"crypt"`,
		`"segments":{`:       `"segments":{"0":{"type":"linear"}},"Segments":{`,
		`"segments":{"0"`:    `"segments":{"1":{"type":"linear"},"0"`,
		`{"encryption":"aes`: `{"encryption":"null`,
		`16777216`:           `33554432`,
	} {
		if h, err := parseHeader([]byte(strings.Replace(goodHeader, from, to, 1)), 1<<30); err != nil || h.complete {
			t.Errorf("%s: got %+v, %v", to, h, err)
		}
	}
}

func FuzzHeader(f *testing.F) {
	f.Add([]byte(goodHeader), int64(1<<30))
	f.Fuzz(func(t *testing.T, text []byte, size int64) {
		if rest := tornDown(text); rest != nil && tornDown(rest) != nil {
			t.Error("the teardown would be repeated")
		}
		if h, err := parseHeader(text, size); err == nil && (h.Percent < 0 || h.Percent > 100) {
			t.Errorf("%d%% are encrypted", h.Percent)
		}
	})
}
