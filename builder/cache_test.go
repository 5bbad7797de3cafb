package builder_test

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"roost/builder"
	"roost/builder/archive"
	"roost/builder/tree"
	"roost/images"
)

// TestPruneCache fills a cache with files and trees of 1 MB, each used a day after the one before, and prunes it to
// sizes and ages: what was used longest ago goes first, a file or a tree, and a content stays while a tree that stays
// names it.
func TestPruneCache(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name   string
		limits archive.Prune
		want   string // what stays, the oldest first
	}{
		{"nothing asked", archive.Prune{}, "tree1 file2 tree3 file4"},
		{"all fits", archive.Prune{MaxBytes: 6e6}, "tree1 file2 tree3 file4"},
		{"one too many", archive.Prune{MaxBytes: 45e5}, "file2 tree3 file4"}, // one content of tree1 is also of tree3
		{"two too many", archive.Prune{MaxBytes: 35e5}, "tree3 file4"},
		{"all but the last", archive.Prune{MaxBytes: 15e5}, "file4"},
		{"no room", archive.Prune{MaxBytes: 1}, ""},
		{"by age", archive.Prune{UnusedFor: 60 * time.Hour}, "tree3 file4"},
		{"by age and size", archive.Prune{UnusedFor: 60 * time.Hour, MaxBytes: 45e5}, "tree3 file4"},
		{"dry run", archive.Prune{MaxBytes: 1, DryRun: true}, "tree1 file2 tree3 file4"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cache, err := archive.OpenCache(t.TempDir())
			if err != nil {
				t.Fatal(err)
			}
			defer cache.Close()
			fillCache(t, cache, now)
			before := held(t, cache)
			removed, err := builder.PruneCache(t.Context(), cache, c.limits, now)
			if err != nil {
				t.Fatal(err)
			}
			var gone int64
			for _, u := range removed {
				gone += u.Bytes
				if u.Oldest.IsZero() {
					t.Errorf("no last use of what was removed: %+v", u)
				}
			}
			if after := held(t, cache); !c.limits.DryRun && after != before-gone ||
				c.limits.MaxBytes > 0 && before-gone > c.limits.MaxBytes {
				t.Errorf("%d bytes were there, %d went, %d are left", before, gone, after)
			}
			if got := staying(t, cache); got != c.want {
				t.Errorf("%q stay, want %q", got, c.want)
			}
		})
	}
}

var prunedTrees = map[string]images.Digest{"tree1": images.DigestOf([]byte("1")), "tree3": images.DigestOf([]byte("3"))}

func fillCache(t *testing.T, cache *archive.Cache, now time.Time) {
	t.Helper()
	store, err := builder.OpenTrees(cache)
	if err != nil {
		t.Fatal(err)
	}
	content := func(letter string) tree.Entry {
		blob, size, err := store.Put(strings.NewReader(strings.Repeat(letter, 1e6)))
		if err != nil {
			t.Fatal(err)
		}
		return tree.Entry{Path: "/" + letter, Type: tree.File, Mode: 0o644, Blob: blob, Size: size}
	}
	for name, letters := range map[string]string{"tree1": "ab", "tree3": "bc"} {
		d := tree.NewDraft()
		for _, letter := range letters {
			if err := d.Put(content(string(letter))); err != nil {
				t.Fatal(err)
			}
		}
		made, err := d.Tree()
		if err == nil {
			err = store.SaveTree(prunedTrees[name], made)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for _, name := range []string{"file2", "file4"} {
		err := cache.PutEntry("things", name, func(w io.Writer) error {
			_, err := w.Write(make([]byte, 1e6))
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for name, path := range cachePaths(cache) {
		used := now.AddDate(0, 0, int(name[4]-'0')-5)
		if err := os.Chtimes(path, used, used); err != nil {
			t.Fatal(err)
		}
	}
}

func cachePaths(cache *archive.Cache) map[string]string {
	paths := map[string]string{}
	for _, name := range []string{"file2", "file4"} {
		paths[name] = filepath.Join(cache.Dir(), "things", name)
	}
	for name, key := range prunedTrees {
		paths[name] = filepath.Join(cache.Dir(), "trees", "trees", key.Hex()[:2], key.Hex()[2:])
	}
	return paths
}

// staying names what is left and of use.
func staying(t *testing.T, cache *archive.Cache) string {
	t.Helper()
	store, err := builder.OpenTrees(cache)
	if err != nil {
		t.Fatal(err)
	}
	var left []string
	for _, name := range []string{"tree1", "file2", "tree3", "file4"} {
		_, err := os.Stat(cachePaths(cache)[name])
		there := err == nil
		if key, isTree := prunedTrees[name]; isTree && there {
			_, there, err = store.LoadTree(t.Context(), key)
			if err != nil || !there {
				t.Errorf("%s is there without its contents: %v", name, err)
			}
		}
		if there {
			left = append(left, name)
		}
	}
	return strings.Join(left, " ")
}

func held(t *testing.T, cache *archive.Cache) (bytes int64) {
	t.Helper()
	usage, err := builder.CacheUsage(cache)
	if err != nil {
		t.Fatal(err)
	}
	for _, u := range usage {
		bytes += u.Bytes
	}
	return bytes
}
