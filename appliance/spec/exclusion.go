package spec

import (
	"slices"
	"strings"
)

// Kinds of items that release 0.4 does not know. It lists and exports their backups, and skips them in a restore.
const (
	DataRegistry = "registry"
	DataCeph     = "ceph"
	DataState    = "state"
)

// laterPrefix precedes the stored form of an exclusion of those kinds. After a rollback, release 0.4 would otherwise
// refuse every change of the site's configuration. To it, such an entry matches nothing. frozen: stored
const laterPrefix = DataFiles + "/."

func isLaterKind(entry string) bool {
	kind, _, _ := strings.Cut(entry, "/")
	return slices.Contains([]string{DataRegistry, DataCeph, DataState}, kind)
}

// storedExclusion and shownExclusion accept an entry of [DataBackup.Exclude] in either form.
func storedExclusion(entry string) string {
	if isLaterKind(entry) {
		return laterPrefix + entry
	}
	return entry
}

func shownExclusion(entry string) string {
	if rest, ok := strings.CutPrefix(entry, laterPrefix); ok && isLaterKind(rest) {
		return rest
	}
	return entry
}

// Exclusions returns the entries of Exclude as an operator has written them.
func (d *DataBackup) Exclusions() []string { return d.withExclusions(shownExclusion).Exclude }

// withExclusions returns a copy whose entries have another form.
func (d *DataBackup) withExclusions(convert func(string) string) *DataBackup {
	if d == nil {
		return nil
	}
	out := *d
	out.Exclude = slices.Clone(d.Exclude)
	for i, entry := range out.Exclude {
		out.Exclude[i] = convert(entry)
	}
	return &out
}
