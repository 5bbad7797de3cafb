package images

import "errors"

// Level identifies the release of Roost that built an image. It is independent of the image's version, and rises by one
// with each release. A site runs hosts of at most two consecutive levels.
type Level int

// Levels of the supported releases.
const (
	PreviousLevel Level = 4 // release 0.4
	CurrentLevel  Level = 5
)

var (
	// ErrSkippedRelease is the reason for which an update from a release before [PreviousLevel] is refused or rolled
	// back.
	ErrSkippedRelease = errors.New("an update cannot skip Roost 0.4: first update all hosts of the site to an image " +
		"that was built with Roost 0.4")
	// ErrUnsupportedRelease is the reason for which no host may install or boot a release before [PreviousLevel].
	ErrUnsupportedRelease = errors.New("it was built with a version of Roost before 0.4, which is no longer " +
		"supported; use an image that was built with Roost 0.4 or later")
)

// release04Features are the entries of [Declaration.Features] without which release 0.4 takes an image for an older
// one. They are separated by spaces. Every image declares them.
const release04Features = "accounts address-pool ceph-disks hypervisors local-volumes medium netplan network " +
	"placement store-share vm-images " + release04Marker

// release04Marker is a feature that every image of release 0.4 declares, and none before it.
const release04Marker = "secret-rotation"

// BuiltBy returns the level of the release of Roost that built the image, or 0 for a release before 0.4. A controller
// of release 0.4 drops the field, and the result is then [PreviousLevel] for any later release too.
func (d *Declaration) BuiltBy() Level {
	switch {
	case d != nil && d.Level != 0:
		return d.Level
	case d.Has(release04Marker):
		return PreviousLevel
	}
	return 0
}

// CheckSupported returns [ErrUnsupportedRelease] for a release before [PreviousLevel], or nil.
func (d *Declaration) CheckSupported() error {
	if d.BuiltBy() < PreviousLevel {
		return ErrUnsupportedRelease
	}
	return nil
}

// Skips reports whether an update from this level to another would skip [PreviousLevel].
func (l Level) Skips(to Level) bool { return l < PreviousLevel && to > PreviousLevel }
