// Package disk reads what a disk contains, and wipes one for an OSD.
//
// The BlueStore label, or the LUKS header of an encrypted disk, identifies the cluster and the OSD. A mark in the last
// sector identifies a disk on which the creation of an OSD has begun. A disk that does not respond blocks no other.
package disk
