package store

import (
	"time"

	"roost/images"
)

// Release is a release that the site has. Every controller fetches it from the others.
type Release struct {
	Digest  images.Digest  `json:"digest"` // of its manifest
	Name    string         `json:"name"`
	Version images.Version `json:"version"`
	Arrived time.Time      `json:"arrived"`
	By      string         `json:"by,omitempty"` // who pushed it
	// URLs of the controllers that were seen to have it
	Controllers []string `json:"controllers,omitempty"`
	// A controller that ran it said that it can read encrypted records
	Decrypts bool `json:"decrypts,omitempty"`
	// A controller that ran it said that it can read encrypted objects of Kubernetes
	DecryptsKubernetes bool `json:"decryptsKubernetes,omitempty"`
}

// Releases are the releases that the site has, by digest.
func Releases() Table[Release] {
	return Table[Release]{kind: "release", identify: func(r *Release) string { return string(r.Digest) }}
}
