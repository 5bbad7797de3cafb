package vmimage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/openstack/session"
	"roost/images/durable"
	"roost/images/sleep"
)

// refusedSuffix marks the file that has the reason why a declared image was refused.
const refusedSuffix = ".refused"

// backoff delays the next download of a declared image.
type backoff struct {
	failures int
	until    time.Time
	cause    error
}

// Import creates a declared image. It is for a loop that retries without end, perhaps on a metered link: a file that
// was refused is not downloaded again, and other failures that waste a download delay the next by up to a day.
func (im *Importer) Import(ctx context.Context, access *session.Session, s Source, show func(progress string)) error {
	if reason, err := os.ReadFile(im.path(s) + refusedSuffix); err == nil {
		return fmt.Errorf("%s; it is not retried until its url, sha256 or format changes", reason)
	}
	stored, _ := im.failures.Load(s.key())
	last, _ := stored.(backoff)
	if time.Now().Before(last.until) {
		return fmt.Errorf("%w; the next attempt is at %s", last.cause, last.until.UTC().Format(time.RFC3339))
	}
	shown := ""
	transferred := false
	report := func(state string, done, total int64) {
		transferred = transferred || state == api.VMImageDownloading || done > 0
		if text := Describe(state, done, total); text != shown {
			shown = text
			show(text)
		}
	}
	err := im.download(ctx, s, report)
	if err == nil {
		_, err = im.store(ctx, newGlance(access), s, report)
	}
	im.finish(s, err)
	switch {
	case err == nil:
		im.failures.Delete(s.key())
	case isRefusal(err):
		return errors.Join(err, im.recordRefusal(s, err))
	case transferred && ctx.Err() == nil:
		delay := sleep.Backoff{First: 15 * time.Second, Max: 24 * time.Hour}.Delay(2 * last.failures) // it quadruples
		im.failures.Store(s.key(), backoff{last.failures + 1, time.Now().Add(delay), err})
	}
	return err
}

func (im *Importer) recordRefusal(s Source, reason error) error {
	dir, err := durable.Open(im.Dir, 0o600)
	if err != nil {
		return err
	}
	return dir.Write(s.key()+refusedSuffix, []byte(reason.Error()))
}

// Retain deletes the files of all but the declared sources, and their partial files that have expired. A nil importer
// has none.
func (im *Importer) Retain(declared []Source) {
	if im == nil {
		return
	}
	im.prune(func(name string, age time.Duration) bool {
		key, refused := strings.CutSuffix(name, refusedSuffix)
		return !refused && age > keepFor ||
			!slices.ContainsFunc(declared, func(s Source) bool { return s.key() == key })
	})
}
