package labdisk

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"roost/images"
	"roost/images/rootfs"
	"roost/images/uki"
	"roost/updater/boot"
	"roost/updater/slot"
)

// release is what a slot and the EFI system partition hold of one version.
type release struct {
	version, base      string
	hash               string
	root, verity, file []byte
}

// build makes a release whose root image is a few blocks of its version.
func build(t *testing.T, version string) release {
	t.Helper()
	stub, err := os.ReadFile("/usr/lib/systemd/boot/efi/linuxx64.efi.stub")
	if err != nil {
		t.Fatalf("install the package systemd-boot-efi: %v", err)
	}
	r := release{version: version, base: boot.BaseName("edge", version),
		root: bytes.Repeat([]byte(version+"\n\n\n"), 4096)}
	h := rootfs.NewHasher(make([]byte, 32), [16]byte{1})
	if _, err := h.Write(r.root); err != nil {
		t.Fatal(err)
	}
	tree, err := h.Tree()
	if err != nil {
		t.Fatal(err)
	}
	var verity bytes.Buffer
	if _, err := tree.WriteTo(&verity); err != nil {
		t.Fatal(err)
	}
	r.hash = tree.RootHash()
	r.verity = verity.Bytes()
	r.file, err = uki.Assemble(uki.Parts{
		Stub: stub, OSRelease: "IMAGE_ID=roost-edge\nIMAGE_VERSION=\"" + version + "\"\n", CommandLine: "roothash=" +
			r.hash, Uname: "6.12", Kernel: []byte("kernel"), Initrd: []byte("initrd"),
	})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func partOf(b []byte) images.Part {
	return images.Part{Digest: images.DigestOf(b), Size: int64(len(b))}
}

func (r release) content() slot.Content {
	return slot.Content{RootHash: r.hash, Root: partOf(r.root), Verity: partOf(r.verity),
		Open: func(_ context.Context, kind images.Kind) (io.ReadCloser, error) {
			return io.NopCloser(bytes.NewReader(map[images.Kind][]byte{images.KindRoot: r.root,
				images.KindVerity: r.verity}[kind])), nil
		}}
}

func (r release) uki() boot.UKI {
	return boot.UKI{Base: r.base, Digest: images.DigestOf(r.file), Size: int64(len(r.file))}
}

// create makes a disk with a release in slot a.
func create(t *testing.T, r release) *Disk {
	t.Helper()
	dir := t.TempDir()
	lies := Release{Name: "edge", Version: r.version, RootHash: r.hash, Root: filepath.Join(dir, "root"),
		Verity: filepath.Join(dir, "verity"), UKI: filepath.Join(dir, "uki")}
	for path, content := range map[string][]byte{lies.Root: r.root, lies.Verity: r.verity, lies.UKI: r.file} {
		if err := os.WriteFile(path, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	d := &Disk{Dir: filepath.Join(dir, "disk")}
	for range 2 { // what is there stays
		if err := d.Create(lies); err != nil {
			t.Fatal(err)
		}
	}
	return d
}

// TestTrial arms a release that never commits: it has its tries, and then the one before runs again.
func TestTrial(t *testing.T) {
	one := build(t, "1.0.0")
	two := build(t, "2.0.0")
	d := create(t, one)
	start := func(want release, trial bool) {
		t.Helper()
		started, err := d.Start()
		if err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(started.Root)
		if err != nil || !bytes.Equal(content, want.root) || started.RootHash != want.hash || started.Trial != trial {
			t.Errorf("started %+v, %v; want %s, trial %v", started, err, want.base, trial)
		}
		if told, err := d.Variables().Started(); err != nil || told.Entry.Base != want.base || told.Trial != trial ||
			told.Option != 0 {
			t.Errorf("the variables say %+v, %v; want %s, trial %v", told, err, want.base, trial)
		}
	}
	start(one, false)
	if err := d.Write(t.Context(), slot.B, two.content()); err != nil {
		t.Fatal(err)
	}
	if err := d.Seal(t.Context(), slot.B, two.hash); err != nil {
		t.Fatal(err)
	}
	use := func(f func(boot.ESP) error) {
		t.Helper()
		if err := d.Use(t.Context(), f); err != nil {
			t.Fatal(err)
		}
	}
	use(func(esp boot.ESP) error {
		return esp.Arm(t.Context(), two.uki(), 2, func(context.Context) (io.ReadCloser,
			error) {
			return io.NopCloser(bytes.NewReader(two.file)), nil
		})
	})
	start(two, true)
	start(two, true)
	start(one, false)
	use(func(esp boot.ESP) error { return esp.Commit(t.Context(), two.uki()) })
	start(two, false)
	// A slot that is written anew is not found meanwhile: the machine restarts until the loader has had enough.
	if err := os.Remove(d.at(slot.B, sealFile)); err != nil {
		t.Fatal(err)
	}
	if _, err := d.Start(); err == nil {
		t.Error("a kernel image without its root starts")
	}
}

// TestWrite refuses what is not what was announced, and does not touch the files of another disk.
func TestWrite(t *testing.T) {
	one := build(t, "1.0.0")
	two := build(t, "2.0.0")
	d := create(t, one)
	shared := filepath.Join(filepath.Dir(d.Dir), "root")
	cut := two.content()
	cut.Open = func(context.Context, images.Kind) (io.ReadCloser, error) {
		return io.NopCloser(io.MultiReader(bytes.NewReader(two.root[:5000]))), nil
	}
	if err := d.Write(t.Context(), slot.A, cut); err == nil {
		t.Error("a part that is cut short is taken")
	}
	if err := d.Seal(t.Context(), slot.A, two.hash); err == nil {
		t.Error("it is sealed")
	}
	slots, err := d.Slots()
	if err != nil || len(slots) != 2 || slots[0].RootHash != "" {
		t.Errorf("got %+v, %v", slots, err)
	}
	if content, err := os.ReadFile(shared); err != nil || !bytes.Equal(content, one.root) {
		t.Errorf("the file that the disk was made of has %d bytes, %v", len(content), err)
	}
	if err := d.Write(t.Context(), slot.A, two.content()); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(d.Check(t.Context(), slot.A, two.hash), d.Seal(t.Context(), slot.A, two.hash)); err != nil {
		t.Error(err)
	}
}
