package command

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"roost/appliance/cli"
	"roost/builder/archive"
	"roost/builder/pack"
	"roost/builder/tree"
	"roost/images"
	"roost/images/delta/deltatest"
	"roost/images/depot"
	"roost/images/depot/depottest"
	"roost/images/keys"
	"roost/images/release/releasetest"
)

// smallRelease packs a small tree, signs it and publishes it: all parts of a release, made as real ones are. It returns
// the depot, an OCI layout directory, and the key set.
func smallRelease(t *testing.T) (depotDir, set string) {
	t.Helper()
	dir := t.TempDir()
	depotDir = filepath.Join(dir, "depot")
	set = filepath.Join(dir, "keys")
	cache, err := archive.OpenCache(filepath.Join(dir, "cache"))
	if err != nil {
		t.Fatal(err)
	}
	defer cache.Close()
	store, err := tree.OpenStore(filepath.Join(dir, "trees"))
	if err != nil {
		t.Fatal(err)
	}
	const kernel, efi = "6.12.1-test", "/usr/lib/systemd/boot/efi/"
	if _, err := os.Stat(efi); err != nil {
		t.Skipf("needs what make host installs: %v", err)
	}
	files := map[string]string{
		"/usr/lib/os-release": "ID=roost\nIMAGE_ID=roost-small\nIMAGE_VERSION=1.0\n",
		"/usr/bin/tool":       strings.Repeat("tool", 90000),
	}
	for _, index := range []string{"dep", "alias", "softdep"} {
		files["/usr/lib/modules/"+kernel+"/modules."+index] = "# nothing\n"[:len("# nothing\n")*len(index)/7]
	}
	d := tree.NewDraft()
	for name, content := range files {
		blob, err := store.PutBytes([]byte(content))
		if err == nil {
			err = d.Put(tree.Entry{Path: name, Type: tree.File, Mode: 0o644, Blob: blob, Size: int64(len(content))})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	made, err := d.Tree()
	if err != nil {
		t.Fatal(err)
	}
	image, err := store.PutBytes(bytes.Repeat([]byte("MZkern"), 9000))
	if err := errors.Join(
		err, keys.Init(set, "Test"), os.WriteFile(filepath.Join(dir, "init"), []byte("#!init\n"), 0o755),
	); err != nil {
		t.Fatal(err)
	}
	pair, err := keys.Open(set)
	if err != nil {
		t.Fatal(err)
	}
	signer, cert := pair.SecureBootDB()
	a, err := pack.Image(t.Context(), pack.Input{
		Name: "small", Version: "1.0", Architecture: "amd64", Created: time.Unix(1_790_000_000, 0),
		Lock: images.DigestOf(nil), Tree: made, Store: store, Declaration: images.Declare(nil),
		Kernel: pack.Kernel{Version: kernel, Image: image}, Init: filepath.Join(dir, "init"),
		Stub: efi + "linuxx64.efi.stub", Loader: efi + "systemd-bootx64.efi",
		Slot: 64 << 20, Verity: 4 << 20, State: 128 << 20, Memory: 1 << 30,
		Update: images.Update{Tries: 2, GateSeconds: 300}, Signer: signer, Cert: cert, Cache: cache,
	})
	if err != nil {
		t.Fatal(err)
	}
	p := depot.Publication{
		Document: a.Release, Parts: map[images.Kind]string{}, Attachments: map[string][]byte{}, Signer: pair.Release(),
	}
	for kind, f := range a.Blobs() {
		p.Parts[kind] = f.Path
	}
	contents := `{"schema":1,"components":[{"name":"debian","packages":1,"size":1000}]}`
	p.Attachments[images.MediaTypeSBOM], err = os.ReadFile(a.SBOM.Path)
	if err != nil {
		t.Fatal(err)
	}
	p.Attachments[images.MediaTypeContents] = []byte(contents)
	place, err := depot.Open(t.Context(), depotDir, depot.Options{Create: true})
	if err != nil {
		t.Fatal(err)
	}
	defer place.Close()
	if _, err := place.Publish(t.Context(), p); err != nil {
		t.Fatal(err)
	}
	return depotDir, set
}

// TestDamagedRelease corrupts, truncates, empties and removes each file of a depot, and runs each roost image command
// on the result. A command that needs the file must fail with a next step and create nothing. Other commands must
// produce the same output as for the intact release.
func TestDamagedRelease(t *testing.T) {
	depotDir, set := smallRelease(t)
	// what is made is on the disk before it has its name: a hundred times
	out, err := os.MkdirTemp("/dev/shm", "roost-test-")
	if err != nil {
		out = t.TempDir()
	}
	t.Cleanup(func() { os.RemoveAll(out) })
	verbs := map[string][]string{
		"inspect": {"image", "inspect", depotDir},
		"verify": {
			"image", "verify", depotDir, "--key", filepath.Join(set, "release.pub"), "--cert",
			filepath.Join(set, "db.crt"),
		},
		"disk": {"image", "disk", depotDir, filepath.Join(out, "made")},
		"iso":  {"image", "iso", depotDir, filepath.Join(out, "made")},
	}
	slow := regexp.MustCompile(`(?m)^ *\d+:\d\d  .*\n`) // progress, which only work of over a second shows
	// attempt runs a verb and returns what it said, or printed and made.
	attempt := func(verb string) (status int, result string) {
		if err := errors.Join(os.RemoveAll(out), os.Mkdir(out, 0o755)); err != nil {
			t.Fatal(err)
		}
		var printed bytes.Buffer
		status = run(context.WithoutCancel(t.Context()), verbs[verb], &printed, &printed)
		made, err := os.ReadDir(out)
		if err != nil || status != 0 && len(made) > 0 {
			t.Errorf("a failed %s left %v, %v", verb, made, err)
		}
		if len(made) > 0 {
			result = fileSum(t, filepath.Join(out, made[0].Name()))
		}
		return status, result + slow.ReplaceAllString(printed.String(), "")
	}
	sound := map[string]string{}
	for verb := range verbs {
		status, result := attempt(verb)
		if status != 0 {
			t.Fatalf("%s of the sound release: %s", verb, result)
		}
		sound[verb] = result
	}
	files, needed := neededBy(t, depotDir)
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		flipped := bytes.Clone(content)
		flipped[len(flipped)/2] ^= 4
		for damage, left := range map[string][]byte{
			"a flipped bit": flipped, "half of it": content[:len(content)/2], "nothing in it": {}, "no such file": nil,
		} {
			err := os.WriteFile(file, left, 0o644)
			if left == nil {
				err = os.Remove(file)
			}
			if err != nil {
				t.Fatal(err)
			}
			for verb := range verbs {
				want, known := needed[filepath.Base(file)]
				mayOmitPapers := filepath.Base(file) == "index.json" && (verb == "inspect" || verb == "iso")
				status, result := attempt(verb)
				switch {
				case status == 0 && result != sound[verb] && !mayOmitPapers:
					t.Errorf("%s: %s: %s of it goes wrong in silence: %s", file, damage, verb, result)
				case status == 0 && known && strings.Contains(want, verb):
					t.Errorf("%s: %s: %s does not notice", file, damage, verb)
				case status != 0 && known && !strings.Contains(want, verb):
					t.Errorf("%s: %s: %s does not need it, and says %s", file, damage, verb, result)
				case status != 0 && known && (!strings.Contains(result, "the depot is damaged; rebuild the release into an empty depot, or use another copy") || strings.Count(result, "\n") != 1):
					t.Errorf("%s: %s: %s says %q", file, damage, verb, result)
				}
			}
		}
		if err := os.WriteFile(file, content, 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// TestDeltaArchive runs the roost image commands on an archive that has only a delta.
func TestDeltaArchive(t *testing.T) {
	t.Chdir(t.TempDir())
	key := releasetest.Key(t)
	source := depottest.Open(t, "./depot")
	base := deltatest.New(t, "1", 1).Publish(t, source, key)
	target := deltatest.New(t, "2", 1).Publish(t, source, key)
	d, err := depot.MakeDelta(t.Context(), base, target, depot.DeltaOptions{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	err = d.Export(t.Context(), "intact")
	data, readErr := os.ReadFile("intact")
	if err := errors.Join(err, readErr); err != nil {
		t.Fatal(err)
	}
	data[bytes.Index(data, []byte("blobs/sha256/"+d.Patches[images.KindRoot][0].Digest.Hex()))+4096] ^= 1
	if err := errors.Join(os.WriteFile("flipped", data, 0o644),
		os.WriteFile("own.pub", releasetest.PEM(t, &key.PublicKey), 0o644),
		os.WriteFile("other.pub", releasetest.PEM(t, &releasetest.Key(t).PublicKey), 0o644)); err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		line   string
		status int
		want   string
	}{
		{"verify intact --key own.pub", 0, "the image was not verified.\nThe site's depot must have edge 1"},
		{"verify intact --key other.pub", 1, "not trusted"},
		{"verify flipped --key own.pub", 1, "the archive is damaged"},
		{"inspect intact", 0, "rootHash"},
		{"iso intact made", 1, "only a delta from edge 1"},
		{"disk intact made", 1, "only a delta from edge 1"},
	} {
		var out bytes.Buffer
		status := run(context.WithoutCancel(t.Context()), strings.Fields("image "+test.line), &out, &out)
		if got := out.String(); status != test.status || !strings.Contains(got, test.want) ||
			strings.Contains(got, "depot is damaged") {
			t.Errorf("%s: exit status %d: %s", test.line, status, got)
		}
	}
}

// TestMediumInstructions checks that the contents, size and use of a new medium are printed to standard error.
func TestMediumInstructions(t *testing.T) {
	depotDir, set := smallRelease(t)
	file := filepath.Join(t.TempDir(), "made")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"image", "disk", depotDir, file}, "belongs to no site"},
		{[]string{"image", "iso", depotDir, file}, "Next: roost site medium"},
		{[]string{"keys", "enroll", set, depotDir, file}, "Setup Mode"},
	} {
		var out, said strings.Builder
		if err := os.WriteFile(file, []byte("a key"), 0o600); err != nil {
			t.Fatal(err)
		}
		if run(t.Context(), c.args, &out, &said) == 0 || !strings.Contains(said.String(), "exists, and is not") {
			t.Errorf("%v over a key: %s", c.args, &said)
		}
		if err := os.Remove(file); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the second replaces the first
			if status := run(t.Context(), c.args, &out, &said); status != 0 {
				t.Fatalf("%v: %s", c.args, &said)
			}
		}
		for _, want := range []string{file + " contains small 1.0 (", " MB", c.want, "dd if=" + file} {
			if !strings.Contains(said.String(), want) {
				t.Errorf("%v says %q, want also %q", c.args, &said, want)
			}
		}
		if out.Len() > 0 {
			t.Errorf("%v prints %q", c.args, &out)
		}
	}
}

// neededBy lists the files of a depot with one release, and the commands that need each blob.
func neededBy(t *testing.T, depotDir string) (files []string, needed map[string]string) {
	t.Helper()
	d, err := depot.Open(t.Context(), depotDir, depot.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	r, err := d.Get(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	papers, err := r.Attachments(t.Context())
	if err != nil || len(papers) != 2 {
		t.Fatalf("%d papers, %v", len(papers), err)
	}
	needed = map[string]string{
		r.Manifest.Digest.Hex(): "inspect verify disk iso", r.Manifest.Config.Digest.Hex(): "inspect verify disk iso",
	}
	for _, kind := range images.Kinds() {
		needed[r.Manifest.Parts[kind].Digest.Hex()] = "verify disk iso"
	}
	for _, s := range r.Bundle.Signatures {
		needed[images.DigestOf(s.Payload).Hex()] = "inspect verify disk iso"
	}
	for _, paper := range papers {
		needed[images.DigestOf(paper).Hex()] = "inspect verify iso"
	}
	for _, pattern := range []string{"oci-layout", "index.json", "blobs/sha256/*"} {
		found, err := filepath.Glob(filepath.Join(depotDir, pattern))
		if err != nil || len(found) == 0 {
			t.Fatalf("the depot has no %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	if len(needed) != 9 || len(files) < 2+len(needed) {
		t.Fatalf("%d blobs are known of %d files", len(needed), len(files))
	}
	return files, needed
}

// fileSum is a digest of what a file holds, holes skipped.
func fileSum(t *testing.T, path string) string {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	h := sha256.New()
	block := make([]byte, 1<<20)
	for at := int64(0); ; {
		data, err := f.Seek(at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return fmt.Sprintf("%x %d ", h.Sum(nil), at)
		}
		if err != nil {
			t.Fatal(err)
		}
		n, err := f.ReadAt(block, data)
		if err != nil && err != io.EOF {
			t.Fatal(err)
		}
		fmt.Fprintln(h, data)
		h.Write(block[:n])
		at = data + int64(n)
	}
}

// run runs a command line as roost does, and returns its exit status.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	root := &cobra.Command{Use: "roost", SilenceErrors: true, SilenceUsage: true}
	root.AddCommand(Image(), Keys())
	cli.Conform(root)
	root.SetArgs(args)
	root.SetOut(stdout)
	root.SetErr(stderr)
	return cli.Report(ctx, root.ExecuteContext(ctx), stderr)
}
