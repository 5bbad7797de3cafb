package luks_test

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"roost/images/disk"
	"roost/updater/luks"
	"roost/updater/luks/lukstest"
)

const size = 80 << 20

func must(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

// newVolume returns a file with random data before its reserved tail, and that data.
func newVolume(t *testing.T) (luks.Volume, []byte) {
	data := make([]byte, size-disk.StateTail)
	path := filepath.Join(t.TempDir(), "state")
	rand.NewChaCha8([32]byte{}).Read(data)
	must(t, os.WriteFile(path, data, 0o600), os.Truncate(path, size))
	return luks.Volume{Device: path, Verify: true}, data
}

func TestKeysAndRecord(t *testing.T) {
	v, _ := newVolume(t)
	ctx := t.Context()
	must(t, v.Format(ctx, "old", 512), v.SetRecord(ctx, []byte(`1`)), v.SetRecord(ctx, []byte(`2`)))
	for range 2 { // as after a power cut
		must(t, v.AddKey(ctx, "old", "new"), v.RemoveKey(ctx, "old"), v.Open(ctx, "new"))
	}
	if err := v.Open(ctx, "old"); !errors.Is(err, luks.ErrWrongKey) {
		t.Errorf("the removed key: %v", err)
	}
	if h, err := v.Header(ctx); err != nil || string(h.Record) != "2" || h.Clear || h.Converting {
		t.Errorf("got %+v, %v", h, err)
	}

	image, err := os.ReadFile(v.Device)
	for _, header := range [][]byte{image[:256<<10], image[256<<10 : 512<<10]} {
		copy(header[bytes.LastIndex(header, []byte("aes-xts-plain64")):], "cipher_null-ecb")
		clear(header[448:512])
		copy(header[448:], new(sha256.Sum256(header))[:])
	}
	must(t, err, os.WriteFile(v.Device, image, 0o600))
	for _, err := range []error{v.Open(ctx, "new"), v.Unseal(ctx)} {
		if err == nil || !strings.Contains(err.Error(), "does not encrypt all data") {
			t.Errorf("a header with the null cipher: %v", err)
		}
	}
}

// TestTokensNeedNoKey also requires that a replaced record leaves no trace, because it may have had credentials.
func TestTokensNeedNoKey(t *testing.T) {
	v, _ := newVolume(t)
	ctx := t.Context()
	long := `"` + strings.Repeat("password ", 2000) + `"`
	must(t, v.Format(ctx, "key", 512), v.SetRecord(ctx, []byte(long)), v.SetRecord(ctx, []byte(`2`)))
	if raw, err := os.ReadFile(v.Device); err != nil || bytes.Contains(raw, []byte("password")) {
		t.Errorf("the first record remains: %v", err)
	}
	for _, n := range []uint8{1, 2, 0} {
		must(t, v.SetRestarts(ctx, n))
		if h, err := v.Header(ctx); err != nil || h.Restarts != n || string(h.Record) != "2" {
			t.Errorf("got %+v, %v; want %d restarts", h, err, n)
		}
	}
	must(t, v.Open(ctx, "key"))
}

// TestConversion makes the first attempt fail after its preparation, and then damages what the header replaces.
func TestConversion(t *testing.T) {
	v, data := newVolume(t)
	if err := (luks.Volume{Device: "/state", Root: filepath.Dir(v.Device)}).BeginConversion(t.Context()); err == nil {
		t.Fatal("it began without cryptsetup")
	}
	f, err := os.OpenFile(v.Device, os.O_WRONLY, 0)
	must(t, err)
	_, err = f.Write(append([]byte("LUKS\xba\xbe"), make([]byte, 5<<20)...))
	must(t, err, f.Close(), v.UndoBeginning(), v.BeginConversion(t.Context()), v.UndoBeginning(),
		v.OpenClear(t.Context()))
	if h, err := v.Header(t.Context()); err != nil || !h.Converting || !h.Clear || h.Percent == 100 {
		t.Errorf("got %+v, %v", h, err)
	}
	begun, _ := os.ReadFile(v.Device)
	must(t, lukstest.Finish(t.Context(), v.Device))
	interruptTeardown(t, v, begun)
	key, err := v.ClearKey()
	must(t, err, v.OpenClear(t.Context()), v.AddKey(t.Context(), key, "new"), v.RemoveClearKey(t.Context(), "new"))
	if err := v.OpenClear(t.Context()); !errors.Is(err, luks.ErrWrongKey) {
		t.Errorf("the removed clear key: %v", err)
	}
	if raw, _ := os.ReadFile(v.Device); bytes.Contains(raw, data[1<<20:][:64]) ||
		bytes.Contains(raw, data[len(data)-64:]) {
		t.Error("data remains in the clear")
	}
	state, err := lukstest.Decrypt(t.Context(), v.Device, "new")
	if got, _ := os.ReadFile(v.Device); err != nil || state != "100%" || !bytes.HasPrefix(got, data) {
		t.Errorf("the data differs: %s, %v", state, err)
	}
}

// interruptTeardown gives a converted volume the header that cryptsetup writes after its last step, and the copy of the
// first data. begun is the volume before the conversion. The first sector is damaged, too.
func interruptTeardown(t *testing.T, v luks.Volume, begun []byte) {
	const half = 256 << 10
	var m map[string]map[string]any
	image, err := os.ReadFile(v.Device)
	must(t, err, json.Unmarshal(bytes.TrimRight(begun[4096:half], "\x00"), &m))
	s := m["segments"]
	final := maps.Clone(s["4"].(map[string]any))
	delete(final, "flags")
	m["segments"] = map[string]any{"0": final, "1": s["2"], "2": s["3"], "3": s["4"]}
	m["digests"]["0"].(map[string]any)["segments"] = []string{"0", "3"}
	text, err := json.Marshal(m)
	header := image[half : 2*half]
	clear(header[448:])
	copy(header[4096:], text)
	copy(header[448:], new(sha256.Sum256(header))[:])
	clear(image[:512])
	copy(image[size-luks.HeaderSize:], begun[size-luks.HeaderSize:])
	must(t, err, os.WriteFile(v.Device, image, 0o600))
	encrypted, _ := v.Encrypted()
	if h, err := v.Header(t.Context()); err != nil || !encrypted || !h.Converting {
		t.Fatalf("got %+v, %v, encrypted %v", h, err, encrypted)
	}
}
