// Package registry is a site's registry of container images: a pull-through cache for all upstream registries, and a
// store for images that admins push.
//
// Every controller runs a [Registry]. The active one serves nodes and admins, and writes one record for each image to
// the store. The others fetch the blobs of those records from their peers, as they do for releases. On each node, a
// [Relay] connects containerd to the active controller. containerd treats it as a mirror, and so falls back to the
// upstream registry after any error. Before a host evicts a pod, it asks with [CheckPull] whether another node could
// pull the pod's images.
//
// A repository is named with its upstream registry, as in a pod: docker.io/library/nginx. In a URL, an underscore
// replaces the colon before a port.
//
// An application's package is a pushed image in a repository of its own. Its images are pushed images without tags, so
// a package cannot change what a name means to other pods. They are deleted with their last package.
//
// Promises: a blob crosses the uplink once, and an interrupted download resumes; a tag follows its upstream registry
// while that responds, and otherwise names the last complete image; a pushed tag overrides the upstream one; an image
// that was pushed or that a pod refers to is never evicted; an image that needed a pod's pull secret is served only for
// a secret that the upstream registry has accepted; only manifests are held in memory.
//
// go-containerregistry provides names, manifests and the login at upstream registries, and package depot the upload
// protocol. Rejected: distribution/distribution, whose proxy serves one upstream registry with one account to everyone,
// accepts no pushes, and has neither a quota nor replication; go-containerregistry's own server, which is for tests;
// sharing between nodes, which loses an image with its only node.
package registry
