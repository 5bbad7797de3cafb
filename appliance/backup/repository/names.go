package repository

import (
	"context"
	"io/fs"
	"os"
	"regexp"
	"slices"

	"github.com/kopia/kopia/repo/blob"
	"github.com/kopia/kopia/repo/blob/sharded"
	"github.com/kopia/kopia/repo/content"
)

// ownName matches the names of a repository's blobs. Kopia itself takes every name that begins with p, q, s or an
// underscore for its own, and would delete paris.backup.
var ownName = regexp.MustCompile(`^(` +
	`[pqs][0-9a-f]{32}-s[0-9a-f]{17,}|` + // packs and markers of sessions
	`x([ns]|r\d{1,9}_)\d{1,9}_[0-9a-f]{32}-(s[0-9a-f]+)?-c\d{1,9}|` + // index
	`xe\d{1,9}|xw\d{1,18}|` + // markers of epochs, and watermarks
	`_log_\d{14}_[0-9a-f_]+|` + // of the program kopia
	`kopia\.(repository|blobcfg|maintenance)|roost\.owner)$`)

func isPack(id blob.ID) bool { return slices.Contains(content.PackBlobIDPrefixes, id[:1]) }

// withoutForeignDirectories removes the entries that cannot be shards, such as lost+found. They may be unreadable.
func withoutForeignDirectories(entries []os.FileInfo) []os.FileInfo {
	const longestShard = 3
	return slices.DeleteFunc(entries, func(e os.FileInfo) bool { return e.IsDir() && len(e.Name()) > longestShard })
}

// directoryStorage is kopia's storage in a file system, whose lists enter no foreign directory.
type directoryStorage struct {
	blob.Storage
	root string
}

func (d directoryStorage) ListBlobs(ctx context.Context, prefix blob.ID, visit func(blob.Metadata) error) error {
	lister := sharded.New(directoryLister{}, d.root, sharded.Options{}, false)
	return lister.ListBlobs(ctx, prefix, visit)
}

// directoryLister implements the only method that a list needs.
type directoryLister struct{ sharded.Impl }

func (directoryLister) ReadDir(ctx context.Context, dir string) (out []fs.FileInfo, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err == nil {
			out = append(out, info)
		} else if missing(err, nil) != nil { // otherwise it has just been deleted
			return nil, err
		}
	}
	return withoutForeignDirectories(out), ctx.Err()
}
