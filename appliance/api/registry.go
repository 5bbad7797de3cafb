package api

import (
	"time"

	"roost/images"
)

// Sources of the images in a site's registry.
const (
	ImagePushed  = "pushed"  // an admin pushed or imported it
	ImageCached  = "cached"  // a node pulled it
	ImagePrivate = "private" // a node pulled it with a pod's pull secret
)

// RegistryImages is the content of a site's container registry.
type RegistryImages struct {
	Items   []RegistryImage `json:"items"`   // sorted by repository and tag
	Enabled bool            `json:"enabled"` // nodes pull from the registry
	// The registry accepts the packages of applications, which that of release 0.4 does not.
	Packages bool `json:"packages,omitempty"`
	// Bytes that the images may use: the quota, or less if the active controller's disk is nearly full.
	Limit int64 `json:"limit"`
	Used  int64 `json:"used"` // bytes of all images, with shared layers counted once
	// Bytes of the images that are never evicted, because they were pushed or are in use.
	Required int64 `json:"required"`
	// Reason why the pods could not be listed. All images then count as required, and none is marked as in use.
	Error string `json:"error,omitempty"`
}

// RegistryImage is a container image in a site's registry.
type RegistryImage struct {
	ID         string        `json:"id"`             // identifies the image in this registry
	Repository string        `json:"repository"`     // name as in a pod, with the registry: docker.io/library/nginx
	Tags       []string      `json:"tags,omitempty"` // absent if it was stored by digest, or its tags have moved
	Digest     images.Digest `json:"digest"`         // digest of its manifest or index
	Size       int64         `json:"size"`           // compressed bytes of the stored platforms
	// How it arrived: by a push, by a pull, or by a pull with a pod's pull secret, which later pulls need too.
	Source string `json:"source" enum:"pushed,cached,private"`
	// It is an application's package, or was pushed only as a part of packages. It is deleted with the last of them.
	Packaged bool `json:"packaged,omitempty"`
	InUse    bool `json:"inUse"`  // a pod refers to it, or an application to its package
	Copies   int  `json:"copies"` // reachable controllers that have all of it; 0 while it is being downloaded
	// Time of its last push or pull, accurate to an hour.
	LastUsed time.Time `json:"lastUsed"`
}

// Name returns a reference to the image: with its first tag, or else with its digest.
func (i RegistryImage) Name() string {
	if len(i.Tags) > 0 {
		return i.Repository + ":" + i.Tags[0]
	}
	return i.Repository + "@" + string(i.Digest)
}
