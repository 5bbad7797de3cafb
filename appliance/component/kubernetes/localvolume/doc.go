// Package localvolume provisions volumes on the disks of the hosts (package volume/local) for the claims of pods.
//
// The coordinator decides ([Provisioner]), and each host executes its orders ([Executor]). They meet in two annotations
// of the host's node, so a worker needs no right to create PersistentVolumes, with which it could reach the disks of
// other hosts.
//
// Rejected: the upstream provisioner, which would need 70 MB of the image, and on every node a process with the right
// to create any PersistentVolume.
package localvolume
