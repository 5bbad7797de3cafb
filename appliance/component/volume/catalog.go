package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The catalog lists the complete snapshots of all pools. It exists because CephFS neither reports the size of a
// snapshot nor finds one by its name alone. Each entry is a key in the omap of one object in the driver's default pool,
// so that one call reads all.
const catalogObject = "roost.snapshots" // frozen

// snapshot is an entry of the catalog.
type snapshot struct {
	volume  image // may have been deleted
	name    string
	size    int64 // bytes
	created time.Time
}

func (s snapshot) id() string { return s.volume.String() + "@" + s.name }

func (s snapshot) key() string { return fmt.Sprint(s.id(), " ", s.size, " ", s.created.UnixNano()) }

// parseSnapshotID parses POOL/VOLUME@NAME.
func parseSnapshotID(id string) (snapshot, bool) {
	volume, name, _ := strings.Cut(id, "@")
	i, ok := parseID(volume)
	return snapshot{volume: i, name: name}, ok && isName(name)
}

// parseCatalog parses the output of rados listomapkeys, and sorts it by ID. It skips keys of other formats.
func parseCatalog(out []byte) (list []snapshot) {
	for line := range strings.Lines(string(out)) {
		fields := strings.Fields(line)
		if len(fields) != 3 {
			continue
		}
		s, ok := parseSnapshotID(fields[0])
		size, sizeErr := strconv.ParseInt(fields[1], 10, 64)
		created, timeErr := strconv.ParseInt(fields[2], 10, 64)
		s.size = size
		s.created = time.Unix(0, created)
		if ok && cmp.Or(sizeErr, timeErr) == nil && size >= 0 {
			list = append(list, s)
		}
	}
	slices.SortStableFunc(list, func(a, b snapshot) int { return strings.Compare(a.id(), b.id()) })
	return list
}

// catalog returns the snapshots that match. A snapshot is listed twice if two hosts have created it at the same time.
func (d *Driver) catalog(ctx context.Context, match func(snapshot) bool) ([]snapshot, error) {
	out, err := d.Cluster.call(ctx, "rados", nil, "listomapkeys", catalogObject, "--pool", d.Pool)
	var f *failure
	if errors.As(err, &f) && strings.Contains(f.stderr, ": (2) ") { // rados exits with 1 for every errno
		return nil, nil
	}
	return slices.DeleteFunc(parseCatalog(out), func(s snapshot) bool { return !match(s) }), err
}

func (d *Driver) addToCatalog(ctx context.Context, s snapshot) error {
	_, err := d.Cluster.call(ctx, "rados", nil, "setomapval", catalogObject, s.key(), "--pool", d.Pool)
	return err
}

func (d *Driver) removeFromCatalog(ctx context.Context, s snapshot) error {
	_, err := d.Cluster.call(ctx, "rados", nil, "rmomapkey", catalogObject, s.key(), "--pool", d.Pool)
	return err
}
