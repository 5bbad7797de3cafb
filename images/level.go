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

// ErrSkippedRelease is the reason for which an update from a release before [PreviousLevel] is refused or rolled back.
var ErrSkippedRelease = errors.New("an update cannot skip Roost 0.4: first update all hosts of the site to an image " +
	"that was built with Roost 0.4")

// BuiltBy returns the level of the release of Roost that built the image, or 0 for a release before 0.4. A controller
// of release 0.4 drops the field, and the result is then [PreviousLevel] for any later release too.
func (d *Declaration) BuiltBy() Level {
	switch {
	case d != nil && d.Level != 0:
		return d.Level
	case d.Has(FeatureSecretRotation): // the last feature that release 0.4 added to every image
		return PreviousLevel
	}
	return 0
}
