package software

import (
	"cmp"
	"fmt"
	"time"

	"roost/appliance/api"
)

// loaderDuration is the expected duration of the restart that tries a boot loader.
const loaderDuration = 5 * time.Minute

// changesLoader reports whether an update may restart a host a second time, for the boot loader of its release.
func changesLoader(u *api.Update, h *api.Host) bool {
	want := u.Release.Declaration.LoaderDigest()
	have := h.Software.Loader
	if want == "" || have == nil || runs(h, u) {
		return false
	}
	return have.Digest != want && have.Refused != want
}

// planLoader announces the additional restarts of a new update, and adds them to its estimates. hosts is parallel to
// u.Hosts.
func planLoader(u *api.Update, hosts []*api.Host) {
	usual := expected(u, &api.HostUpdate{})
	n := 0
	for i, h := range hosts {
		if hu := &u.Hosts[i]; changesLoader(u, h) {
			hu.ExpectedSeconds = int((cmp.Or(hu.Expected(), usual) + loaderDuration) / time.Second)
			n++
		}
	}
	if n > 0 {
		u.Notes = append(u.Notes, fmt.Sprintf("up to %d of %d hosts restart a second time during their turn, "+
			"to try the boot loader of this release", n, len(hosts)))
	}
}

// loaderNote returns the note for a host that has completed its update.
func loaderNote(h *api.Host) string {
	if l := h.Software.Loader; h.Software.RestartForLoader && l != nil && l.Refused != "" {
		return "it keeps its boot loader: " + l.Error
	}
	return ""
}
