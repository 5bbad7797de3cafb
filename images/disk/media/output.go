package media

import (
	"io"
	"strings"

	"roost/images/disk"
	"roost/images/output"
)

const isoPublisher = "ROOST"

// DiskOutput returns the kind of file that [WriteDisk] writes.
func DiskOutput() output.Kind {
	return output.Kind{Name: "a disk image of Roost", Is: func(content *io.SectionReader) bool {
		table, err := disk.Read(content, content.Size())
		if err != nil {
			return false
		}
		_, hasSpareSlot := table.Find(disk.VerityB)
		_, hasState := table.Find(disk.State)
		return hasSpareSlot && hasState
	}}
}

// ISOOutput returns the kind of file that [WriteInstaller] and [WriteEnrollment] write.
func ISOOutput() output.Kind {
	return output.Kind{Name: "an ISO image of Roost", Is: func(content *io.SectionReader) bool {
		publisher := make([]byte, 128) // in the primary volume descriptor (ECMA-119, 8.4.20)
		_, err := content.ReadAt(publisher, 16*isoSector+318)
		return err == nil && strings.TrimRight(string(publisher), " \x00") == isoPublisher
	}}
}
