package api

import (
	"io/fs"
	"time"
)

// Trailers of the response with the content of a backup's file. A complete response has one of them.
const (
	ContentEndTrailer   = "Roost-Content-End"   // the content is complete
	ContentErrorTrailer = "Roost-Content-Error" // why the content was cut short
)

// BackupPath names a file or a directory in a backup.
type BackupPath struct {
	Backup string    // ID of the backup
	Path   string    // from the root of the backup; with a trailing slash, it names only a directory
	AsOf   time.Time // time of the list that has the backup; zero: the present
}

// Types of a [BackupFile].
const (
	FileRegular   = "file"
	FileDirectory = "directory"
	FileLink      = "link"
	FileOther     = "other"
)

// BackupFile is a file, a directory or an object in a backup.
type BackupFile struct {
	Name     string    `json:"name"`                                  // name in its directory
	Type     string    `json:"type" enum:"file,directory,link,other"` // an object is a file
	Size     int64     `json:"size"`                                  // bytes of a file
	Modified time.Time `json:"modified,omitzero"`                     // absent for the common prefix of objects
}

// NewBackupFile describes a file with a mode as in st_mode of Linux, and a time in seconds since 1970.
func NewBackupFile(name string, mode uint32, size, modified int64) BackupFile {
	f := BackupFile{Name: name, Type: FileOther}
	switch mode &^ uint32(fs.ModePerm|0o7000) {
	case 0, 0o100000:
		f.Type = FileRegular
		f.Size = size
	case 0o040000:
		f.Type = FileDirectory
	case 0o120000:
		f.Type = FileLink
	}
	if modified > 0 && modified < 1<<37 { // JSON has no later years
		f.Modified = time.Unix(modified, 0).UTC()
	}
	return f
}

// BackupFiles lists a directory of a backup.
type BackupFiles struct {
	Items []BackupFile `json:"items"` // entries of the directory, or only the file that the path names
	// Cursor of the next page, for the parameter after; absent on the last page.
	Next string `json:"next,omitempty"`
}
