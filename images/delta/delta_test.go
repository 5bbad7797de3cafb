package delta_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/klauspost/compress/zstd"

	"roost/images"
	"roost/images/delta"
	"roost/images/delta/deltatest"
)

func noise(seed uint64, size int) []byte {
	out := make([]byte, size)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8)}).Read(out)
	return out
}

func encode(t testing.TB, schema delta.Schema, base, target []byte) []byte {
	t.Helper()
	var patch bytes.Buffer
	if err := delta.Encode(t.Context(), schema, &patch, base, bytes.NewReader(target)); err != nil {
		t.Fatal(err)
	}
	return patch.Bytes()
}

func decode(schema delta.Schema, patch, base []byte, size int) ([]byte, error) {
	return io.ReadAll(delta.Decode(schema, bytes.NewReader(patch), bytes.NewReader(base), int64(size)))
}

// roundTrip checks both schemas, and returns the sparse patch.
func roundTrip(t testing.TB, base, target []byte) (patch []byte) {
	t.Helper()
	for _, schema := range []delta.Schema{delta.Dense, delta.Sparse} {
		patch = encode(t, schema, base, target)
		if got, err := decode(schema, patch, base, len(target)); err != nil || !bytes.Equal(got, target) {
			t.Fatalf("schema %d: got %d bytes that are not the target's %d: %v", schema, len(got), len(target), err)
		}
	}
	return patch
}

// edit inserts, deletes, copies, clears and changes ranges of base. It also returns the number of new bytes.
func edit(r *rand.Rand, base []byte, edits int) (target []byte, added int) {
	target = bytes.Clone(base)
	for range edits {
		at := r.IntN(len(target) + 1)
		n := r.IntN(min(len(target)-at, 3000) + 1)
		switch r.IntN(5) {
		case 0:
			target = slices.Insert(target, at, noise(r.Uint64(), n+1)...)
			added += n + 1
		case 1:
			target = slices.Delete(target, at, at+n)
		case 2:
			target = slices.Insert(target, r.IntN(len(target)+1), bytes.Clone(target[at:at+n])...)
		case 3:
			clear(target[at : at+n])
		case 4:
			for i := at; i < at+n; i += 100 {
				target[i]++
			}
		}
	}
	return target, added
}

// TestEdits checks for seeded edits that the patch restores the target, and is little larger than the new bytes.
func TestEdits(t *testing.T) {
	for seed := range uint64(100) {
		r := rand.New(rand.NewPCG(seed, 0))
		base := noise(seed+1<<15, r.IntN(1<<r.IntN(18)))
		if seed%4 == 0 { // many false matches
			for i := range base {
				base[i] &= base[i] >> 1 & base[i] >> 2 & 1
			}
		}
		edits := r.IntN(20)
		target, added := edit(r, base, edits)
		if patch := roundTrip(t, base, target); len(patch) > added+200*(edits+1) {
			t.Errorf("seed %d: %d edits with %d new bytes take %d bytes", seed, edits, added, len(patch))
		}
	}
}

// TestMovedCode checks the case that exact matches cannot handle: an address changes in every 40 bytes.
func TestMovedCode(t *testing.T) {
	base := noise(1, 1<<20)
	target := append(noise(2, 100), base...)
	for at := 100; at < len(target); at += 40 {
		target[at] += 100
	}
	if patch := roundTrip(t, base, target); len(patch) > len(target)/200 {
		t.Errorf("the patch has %d bytes", len(patch))
	}
}

// TestSegments checks sizes around the end of a segment, and that the patch does not depend on the number of CPUs.
func TestSegments(t *testing.T) {
	base := noise(1, 9<<20)
	target := slices.Concat(base[5<<20:], noise(2, 1000), base[:5<<20])
	for _, size := range []int{0, 4 << 20, 4<<20 + 1} {
		roundTrip(t, base[5<<20:], target[:size])
	}
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	one := roundTrip(t, base, target)
	runtime.GOMAXPROCS(4)
	if four := encode(t, delta.Sparse, base, target); !bytes.Equal(one, four) || len(one) > 4000 {
		t.Errorf("patches of %d and %d bytes", len(one), len(four))
	}
}

func TestEncodeFails(t *testing.T) {
	truncated := iotest.ErrReader(io.ErrUnexpectedEOF)
	if err := delta.Encode(t.Context(), delta.Sparse, io.Discard, nil, truncated); err == nil {
		t.Error("a truncated target was encoded")
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	endless := rand.NewChaCha8([32]byte{})
	if err := delta.Encode(ctx, delta.Sparse, io.Discard, nil, endless); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}

// segment builds a segment by hand.
func segment(t testing.TB, size uint64, sections ...[]byte) []byte {
	t.Helper()
	encoder, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	if err != nil {
		t.Fatal(err)
	}
	out := binary.AppendUvarint(nil, size)
	for _, s := range sections {
		packed := encoder.EncodeAll(s, nil)
		out = append(binary.AppendUvarint(out, uint64(len(packed))), packed...)
	}
	return out
}

func command(move int64, add, insert uint64) []byte {
	return binary.AppendUvarint(binary.AppendUvarint(binary.AppendVarint(nil, move), add), insert)
}

// TestFormat fixes the format, which hosts of earlier releases read, and lists invalid patches.
func TestFormat(t *testing.T) {
	base := []byte("abcd")
	two := []byte{0, 1}
	good := segment(t, 4, command(1, 2, 2), two, []byte("xy"))
	if got, err := decode(delta.Dense, good, base, 4); err != nil || string(got) != "bdxy" {
		t.Fatalf("got %q, %v", got, err)
	}
	for name, patch := range map[string][]byte{
		"empty":                nil,
		"trailing data":        append(bytes.Clone(good), good...),
		"empty segment":        append(segment(t, 0, nil, nil, nil), good...),
		"oversized segment":    segment(t, 5, command(0, 0, 5), nil, []byte("12345")),
		"oversized section":    binary.AppendUvarint([]byte{4}, 1<<40),
		"decompression bomb":   segment(t, 4, command(0, 0, 4), nil, make([]byte, 16<<20)),
		"before the base":      segment(t, 4, command(-1, 2, 2), two, two),
		"after the base":       segment(t, 4, command(3, 2, 2), two, two),
		"overflowing lengths":  segment(t, 4, command(0, 1<<64-1, 5), two, two),
		"missing commands":     segment(t, 4, command(0, 2, 0), two, two),
		"missing literals":     segment(t, 4, command(0, 0, 4), nil, two),
		"command without data": segment(t, 4, append(command(0, 0, 0), command(0, 2, 2)...), two, two),
		"unused data":          segment(t, 4, command(0, 2, 2), two, base),
	} {
		if got, err := decode(delta.Dense, patch, base, 4); err == nil || len(got) > 4 {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
	}
	for n := range len(good) {
		if _, err := decode(delta.Dense, good[:n], base, 4); err == nil || errors.Is(err, io.EOF) ||
			errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("truncated to %d bytes: %v", n, err)
		}
	}
}

func TestSparseFormat(t *testing.T) {
	base := []byte("abcdef")
	commands := append(command(0, 2, 1), command(1, 3, 0)...)
	x := []byte("x")
	good := segment(t, 6, commands, []byte{0, 2}, []byte{1, 2}, x)
	if got, err := decode(delta.Sparse, good, base, 6); err != nil || string(got) != "bbxdgf" {
		t.Fatalf("got %q, %v", got, err)
	}
	for name, runs := range map[string][]byte{
		"missing run": {0}, "unused run": {0, 2, 0}, "run beyond the end": {0, 4}, "truncated run": {0, 0x80},
	} {
		if got, err := decode(delta.Sparse, segment(t, 6, commands, runs, []byte{1, 2}, x), base, 6); err == nil {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// TestApplyVerifiesRoot damages the base, which nothing but the root hash detects.
func TestApplyVerifiesRoot(t *testing.T) {
	base := deltatest.New(t, "1", 1)
	d := deltatest.New(t, "2", 1).DeltaFrom(t, base)
	damaged := bytes.Clone(base.Parts[images.KindRoot])
	clear(damaged[:512<<10])
	for _, kind := range []images.Kind{images.KindRoot, images.KindVerity} {
		content, err := d.Apply(t.Context(), kind, bytes.NewReader(damaged))
		if err == nil {
			_, err = io.ReadAll(content)
		}
		if err == nil || !strings.Contains(err.Error(), "root hash") {
			t.Errorf("%s: got %v", kind, err)
		}
	}
}

// TestDecodeMemory checks that the decoder's memory does not grow with its output.
func TestDecodeMemory(t *testing.T) {
	base := noise(1, 2<<20)
	patch := bytes.Repeat(encode(t, delta.Sparse, base, append(noise(2, 2<<20), base...)), 16)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	content := delta.Decode(delta.Sparse, bytes.NewReader(patch), bytes.NewReader(base), 64<<20)
	_, err := io.Copy(io.Discard, content)
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; err != nil || allocated > 48<<20 {
		t.Errorf("allocated %d bytes, %v", allocated, err)
	}
}

// TestApply checks all parts, with the hash tree before and after the root image.
func TestApply(t *testing.T) {
	base := deltatest.New(t, "1", 1)
	target := deltatest.New(t, "2", 1)
	for _, kinds := range [][]images.Kind{images.Kinds(), {images.KindVerity, images.KindRoot}} {
		d := target.DeltaFrom(t, base)
		for _, kind := range kinds {
			from := base.Parts[kind]
			if kind == images.KindVerity {
				from = base.Parts[images.KindRoot]
			}
			content, err := d.Apply(t.Context(), kind, bytes.NewReader(from))
			if err != nil {
				t.Fatal(err)
			}
			if got, err := io.ReadAll(content); err != nil || !bytes.Equal(got, target.Parts[kind]) {
				t.Errorf("%s differs: %v", kind, err)
			}
		}
	}
}

func FuzzDecode(f *testing.F) {
	base := noise(1, 500)
	f.Add(encode(f, delta.Sparse, base, slices.Concat(base[200:], []byte("new"), base[:200])), uint16(503))
	f.Add(segment(f, 4, command(1, 2, 2), []byte{0, 1}, []byte("xy")), uint16(4))
	f.Fuzz(func(t *testing.T, patch []byte, size uint16) {
		for _, schema := range []delta.Schema{delta.Dense, delta.Sparse} {
			got, err := decode(schema, patch, base, int(size))
			if len(got) > int(size) || err == nil && len(got) != int(size) {
				t.Errorf("got %d of %d bytes, %v", len(got), size, err)
			}
		}
	})
}

// FuzzCommands reaches the commands, which the checksums of zstd hide from FuzzDecode.
func FuzzCommands(f *testing.F) {
	base := noise(1, 500)
	f.Add(append(command(7, 2, 1), command(-3, 1, 0)...), []byte{0, 0, 0}, []byte{1, 2, 3}, []byte("x"))
	f.Fuzz(func(t *testing.T, commands, runs, differences, literals []byte) {
		size := len(differences) + len(literals)
		for schema, patch := range map[delta.Schema][]byte{
			delta.Dense:  segment(t, uint64(size), commands, differences, literals),
			delta.Sparse: segment(t, uint64(size), commands, runs, differences, literals),
		} {
			if got, err := decode(schema, patch, base, size); err == nil && len(got) != size {
				t.Errorf("got %d of %d bytes", len(got), size)
			}
		}
	})
}

func FuzzRoundTrip(f *testing.F) {
	text := strings.Repeat("the quick brown fox jumps over the lazy dog", 3)
	f.Add([]byte(text), []byte(text[20:]+"!"+strings.ReplaceAll(text, "z", "c")))
	f.Fuzz(func(t *testing.T, base, target []byte) { roundTrip(t, base, target) })
}

func FuzzParseConfig(f *testing.F) {
	f.Add([]byte(`{"schema":1,"salt":"AAAA"}`))
	f.Add([]byte(`{"schema":2,"frames":[{"packed":1,"size":2,"inner":[{"packed":1,"size":1}]}]}`))
	f.Add([]byte(`{"schema":1,"sbom":{"digest":"sha256:../x","size":1}}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		c, err := delta.ParseConfig(data)
		if err == nil && (c.Schema < 1 || c.Schema > 2 || c.Frames.Growth() > 512<<20 ||
			c.SBOM.Size > 64<<20 || strings.Contains(string(c.SBOM.Digest), "/")) {
			t.Errorf("accepted %+v", c)
		}
	})
}
