package store

import (
	"fmt"

	"github.com/coreos/go-semver/semver"
	"go.etcd.io/etcd/api/v3/version"
)

// firstEtcdVersion is the etcd version of the releases that wrote no metadata file.
const firstEtcdVersion = "3.7.3"

// builtinVersion is the version of the etcd in this program, read before [setVersion] can change it.
var builtinVersion = version.Version

// formatVersion returns the version that etcd is to advertise. On trial, that is the version of the existing data. A
// single voter upgrades the storage format to its advertised version within seconds, and an older etcd cannot open it
// then, so the host could not roll back. A release on trial thus behaves like a member of a cluster during a rolling
// upgrade, which etcd supports from one minor version to the next.
func (d diskState) formatVersion(trial bool) (string, error) {
	if !d.hasData {
		return builtinVersion, nil
	}
	format := firstEtcdVersion
	if d.meta != nil && d.meta.Engine != "" {
		format = d.meta.Engine
	}
	before, err := semver.NewVersion(format)
	if err != nil {
		return "", fmt.Errorf("cannot read %s: invalid etcd version %q", metadataFile, format)
	}
	own := semver.New(builtinVersion)
	// The format depends only on the minor version.
	before.Patch = 0
	own.Patch = 0
	switch {
	case own.LessThan(*before):
		return "", fmt.Errorf(
			"its data has the format of etcd %s, which a later release committed; this release has %s and cannot "+
				"read it: go back to the later release",
			format,
			builtinVersion,
		)
	case trial && before.LessThan(*own):
		return format, nil
	}
	return builtinVersion, nil
}

// setVersion sets the version that etcd advertises. There is no option for it, so this writes etcd's package variable.
// All instances in a process share the variable, so it is written only if it changes; on a real host, no instance is
// running then.
func setVersion(advertised string) {
	if version.Version != advertised {
		version.Version = advertised
	}
}
