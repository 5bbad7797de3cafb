package release_test

import (
	"bytes"
	"testing"

	"roost/images"
	"roost/images/release"
)

func sampleDelta(t testing.TB) []byte {
	t.Helper()
	blob := func(s string) release.Descriptor {
		return release.Descriptor{Digest: images.DigestOf([]byte(s)), Size: int64(len(s))}
	}
	d := release.Delta{Target: blob("target"), Base: blob("base").Digest, BaseVersion: "1.0", Config: blob("{}"),
		Patches: map[images.Kind][]release.Descriptor{
			images.KindRoot: {blob("b"), blob("aa")}, images.KindUKI: {blob("cccc")},
		}}
	data, err := d.Encode()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func TestDelta(t *testing.T) {
	data := sampleDelta(t)
	d, err := release.ParseDelta(data)
	if err != nil || d.Size() != 7 || d.Patches[images.KindRoot][1].Size != 2 || d.BaseVersion != "1.0" {
		t.Fatalf("got %+v, %v", d, err)
	}
	// ParseReferrer and Blobs are unchanged since the first release, which must skip a delta and keep its blobs.
	if _, _, err := release.ParseReferrer(data); err == nil {
		t.Error("a delta is read as an attached document")
	}
	if blobs, err := release.Blobs(data); err != nil || len(blobs) != 4 {
		t.Errorf("got %d blobs, %v", len(blobs), err)
	}
	for old, invalid := range map[string]string{
		`"size":4`: `"size":4194305`, `"subject"`: `"other"`, `"1.0"`: `"\u001b"`, `base":"sha256:`: `base":"../`,
	} {
		if _, err := release.ParseDelta(bytes.Replace(data, []byte(old), []byte(invalid), 1)); err == nil {
			t.Errorf("accepted %s", invalid)
		}
	}
}

func FuzzParseDelta(f *testing.F) {
	f.Add(sampleDelta(f))
	f.Fuzz(func(t *testing.T, data []byte) {
		d, err := release.ParseDelta(data)
		if err != nil {
			return
		}
		data, err = d.Encode()
		if err == nil {
			_, err = release.ParseDelta(data)
		}
		if err != nil {
			t.Error(err)
		}
	})
}
