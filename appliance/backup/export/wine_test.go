package export

import (
	"cmp"
	"errors"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"roost/appliance/api/certificate"
	"roost/appliance/backup/repository"
	"roost/appliance/spec"
	"roost/test/scenario"
	"roost/test/wine"
)

// TestWindowsExport runs roost.exe backup export under Wine.
func TestWindowsExport(t *testing.T) {
	scenario.Require(t, "quickstart/clients")
	dir := t.TempDir()
	disk := "data" + strings.Repeat("\x00", repository.ChunkSize)
	wine.Go(t, "windows/amd64", "build", "-o", dir, "roost")
	type entry = repository.Entry
	const file, directory, object = unix.S_IFREG | 0o644, unix.S_IFDIR | 0o755, repository.TypeObject
	saveItems(t, dir, []*repository.Item{
		{Name: "vm/1", Disks: []repository.Disk{{Name: "sda", Size: int64(len(disk)), Data: strings.NewReader(disk)}}},
		{Name: "claim/2", Tree: treeOf([]entry{
			{Mode: directory}, {Path: "d/", Mode: directory}, {Path: "d/a", Mode: file, Inode: 7, Version: "linked"},
			{Path: "hard", Mode: file, Inode: 7, Version: "linked"}, {Path: "soft", Mode: unix.S_IFLNK, Target: "d"},
		})},
		{Name: "claim/3", Tree: treeOf([]entry{
			{Mode: directory}, {Path: "A", Mode: file, Version: "upper"}, {Path: "D/", Mode: directory},
			{Path: "NUL", Mode: file}, {Path: "a", Mode: file, Version: "lower"}, {Path: "b:c", Mode: file},
			{Path: "d/", Mode: directory}, {Path: "d/e", Mode: file}, {Path: "z", Mode: file, Version: "last"},
		})},
		{Name: "bucket/4", Tree: treeOf([]entry{{Path: "log/12:00", Mode: object, Version: "noon"}})},
	})
	computer := wine.Start(t, dir)
	for item, want := range map[string]string{
		"vm/1": "", "claim/2": "export on Linux", "claim/3": "5 files in tree.partial", "bucket/4": "",
	} {
		out, err := computer.Command(t.Context(), "roost.exe", "backup", "export", `D:\data`, item,
			`D:\`+path.Base(item), "--root-key", "root.key", "--accept-unsigned").CombinedOutput()
		if (err != nil) != (item == "claim/3") || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v\n%s", item, err, out)
		}
	}
	for pattern, want := range map[string]string{
		"1/sda.raw": disk, "2/tree/d/a": "linked", "2/tree/hard": "linked", "3/tree.partial/A": "upper",
		"3/tree.partial/z": "last", "4/tree/log/12%3A00~*": "noon",
	} {
		found, _ := filepath.Glob(filepath.Join(dir, pattern))
		if got, err := os.ReadFile(cmp.Or(found...)); string(got) != want {
			t.Errorf("%s has %.20q: %v", pattern, got, err)
		}
	}
}

// saveItems writes the repository data and its root.key to a directory.
func saveItems(t *testing.T, dir string, items []*repository.Item) {
	key, err := certificate.NewKey()
	if err != nil {
		t.Fatal(err)
	}
	text, err := certificate.EncodeKey(key)
	if err := errors.Join(err, os.WriteFile(dir+"/root.key", text, 0o600), os.Mkdir(dir+"/data", 0o700)); err != nil {
		t.Fatal(err)
	}
	r, err := repository.Open(t.Context(), repository.Config{
		Target: &spec.BackupTarget{Directory: dir + "/data"}, Password: "p", Root: &key.PublicKey, Create: true,
	})
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close(t.Context())
	for _, item := range items {
		if _, err := r.Save(t.Context(), item); err != nil {
			t.Fatal(err)
		}
	}
}
