//go:build linux

package backup

import (
	"cmp"
	"slices"
	"time"
)

const (
	hourly   = 24 // newest backups to keep, including those made before risky operations
	daily    = 7  // earlier days whose last backup is kept
	lowSpace = 3  // backups to keep while the disk is short of space
)

// latest returns the copy with the latest date that is not in the future.
func latest(copies []Copy, now time.Time) (out Copy, found bool) {
	for _, c := range copies {
		if !c.Time.After(now) && (!found || c.Time.After(out.Time)) {
			out = c
			found = true
		}
	}
	return out, found
}

// readRevisions reads the revisions of copies on the controller.
func (m *Manager) readRevisions(copies []Copy) {
	for i, c := range copies {
		if manifest, err := ReadManifest(c.Path, m.config.Authority.Root()); err == nil {
			copies[i].revision = manifest.Revision
		}
	}
}

// sortByContent sorts copies by store revision, newest first, because the clock that dated them may have been years
// off. Among copies with the same revision, those dated in the future come last.
func sortByContent(copies []Copy, now time.Time) {
	future := func(c Copy) int { return max(c.Time.Compare(now), 0) }
	slices.SortFunc(copies, func(a, b Copy) int {
		return cmp.Or(cmp.Compare(b.revision, a.revision), future(a)-future(b), b.Time.Compare(a.Time))
	})
}

// expired returns the copies to delete under a policy, which gets them newest first. The copy that was made last is
// never among them, even if a restore has lowered the revision.
func expired(copies []Copy, now time.Time, policy func([]Copy) []Copy) []Copy {
	sortByContent(copies, now)
	current, _ := latest(copies, now)
	return slices.DeleteFunc(policy(copies), func(c Copy) bool { return c.Path == current.Path })
}

// surplus is the normal policy: it returns all but the hourly and the daily copies.
func surplus(copies []Copy) (out []Copy) {
	days := map[string]bool{}
	for _, c := range copies[min(hourly, len(copies)):] {
		day := c.Time.Format(time.DateOnly)
		if days[day] || len(days) >= daily {
			out = append(out, c)
		}
		days[day] = true
	}
	return out
}
