// Package cephx has the users of Ceph: their names, their capabilities, and the derivation of their keys. It does no
// I/O.
//
// All keys are derived by name from one site secret ([KeyOf]). The store therefore holds 32 bytes, and a release that
// adds a user needs no new secret. A rotation adds a secret (generations.go).
//
// OSD keys are derived from a key that all OSD hosts share, so an OSD can move to another host with its disk. Disk
// encryption keys are derived per host name, so only that host can open an encrypted disk.
package cephx
