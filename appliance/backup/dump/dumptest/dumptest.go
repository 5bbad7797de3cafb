// Package dumptest creates dumps of OpenStack's databases for tests.
package dumptest

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"fmt"
)

// Pack returns a tar.gz. Its arguments alternate between the name and the content of an entry.
func Pack(entries ...string) []byte {
	var out bytes.Buffer // never fails
	packed := gzip.NewWriter(&out)
	archive := tar.NewWriter(packed)
	for i := 0; i < len(entries); i += 2 {
		archive.WriteHeader(&tar.Header{Name: entries[i], Size: int64(len(entries[i+1]))})
		archive.Write([]byte(entries[i+1]))
	}
	archive.Close()
	packed.Close()
	return out.Bytes()
}

// VMs returns a list of resources with the named VMs.
func VMs(names ...string) (list string) {
	for _, name := range names {
		list += fmt.Sprintf(`{"kind":"vm","id":"id-%s","name":"%[1]s"}`+"\n", name)
	}
	return list
}

// New returns a dump of the series 2025.1 with the named VMs.
func New(vms ...string) []byte {
	return Pack("series", "2025.1\n", "contents.json", VMs(vms...), "ovn-nb.db", "OVSDB", "mariadb.sql", "-- SQL")
}
