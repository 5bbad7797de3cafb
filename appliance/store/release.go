package store

import (
	"time"

	"roost/images"
)

// Release records a release in the site's depot. Every controller fetches it from the others.
type Release struct {
	Digest  images.Digest  `json:"digest"` // manifest digest
	Name    string         `json:"name"`
	Version images.Version `json:"version"`
	Arrived time.Time      `json:"arrived"`
	By      string         `json:"by,omitempty"` // the operator who pushed it
	// URLs of the controllers that are known to have a copy
	Controllers []string `json:"controllers,omitempty"`
	// A controller that ran it reported that it can read encrypted records.
	Decrypts bool `json:"decrypts,omitempty"`
	// A controller that ran it reported that it can read encrypted Kubernetes objects.
	DecryptsKubernetes bool `json:"decryptsKubernetes,omitempty"`
}

// Releases holds the site's releases, by digest.
func Releases() Table[Release] {
	return Table[Release]{kind: "release", identify: func(r *Release) string { return string(r.Digest) }}
}
