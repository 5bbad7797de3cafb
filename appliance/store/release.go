package store

import (
	"cmp"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/images"
)

// Release records a release in the site's depot. Every controller fetches it from the others.
type Release struct {
	Digest  images.Digest  `json:"digest"` // manifest digest
	Name    string         `json:"name"`
	Version images.Version `json:"version"`
	Arrived time.Time      `json:"arrived"`
	By      string         `json:"by,omitempty"` // the operator who pushed it
	// Debian's name; missing in the records of earlier versions, which built only for amd64
	Architecture string `json:"architecture,omitempty"`
	// URLs of the controllers that are known to have a copy
	Controllers []string `json:"controllers,omitempty"`
	// Only release 0.4 writes and reads these two. It refuses to return a controller to a release without them.
	Decrypts           bool `json:"decrypts,omitempty"`
	DecryptsKubernetes bool `json:"decryptsKubernetes,omitempty"`
}

// Releases holds the site's releases, by digest.
func Releases() Table[Release] {
	return Table[Release]{kind: "release", identify: func(r *Release) string { return string(r.Digest) }}
}

// ReleaseKeys holds the release keys that an admin has added or revoked, by ID.
func ReleaseKeys() Table[api.ReleaseKey] {
	return Table[api.ReleaseKey]{kind: "signing-key", identify: func(k *api.ReleaseKey) string { return string(k.ID) }}
}

// ReleaseFor returns the release that a new machine of an architecture installs, or "". That is the site's current
// release, unless it is for another architecture. Then it is the matching release that most hosts run, or else the one
// that arrived last.
func ReleaseFor(tx *Tx, architecture string) images.Digest {
	site := Sites().Get(tx, "site")
	if site == nil || site.Current == "" {
		return ""
	}
	matches := func(r *Release) bool { return cmp.Or(r.Architecture, "amd64") == architecture }
	if matches(cmp.Or(Releases().Get(tx, string(site.Current)), &Release{})) {
		return site.Current
	}
	candidates := slices.DeleteFunc(slices.Clone(Releases().Scan(tx)), func(r *Release) bool { return !matches(r) })
	if len(candidates) == 0 {
		return site.Current // the caller refuses it, and names both architectures
	}
	hosts := map[images.Digest]int{}
	for _, h := range Hosts().Scan(tx) {
		if h.Phase == api.InService && h.Software.Running != nil {
			hosts[h.Software.Running.Digest]++
		}
	}
	return slices.MaxFunc(candidates, func(a, b *Release) int {
		return cmp.Or(cmp.Compare(hosts[a.Digest], hosts[b.Digest]), a.Arrived.Compare(b.Arrived))
	}).Digest
}
