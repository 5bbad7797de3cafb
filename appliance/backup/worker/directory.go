package worker

// Directory is a request for a tree of files outside Ceph. The control plane serves them by HTTP on a socket: backupd
// gets a file to save it, and puts it to restore it.
type Directory struct {
	Socket  string
	Files   map[string]File // files by path
	Item    *Item           // item to save; files that have the same version as in its last backup are not read
	Backup  string          // backup to restore the files from
	Archive bool            // the socket instead carries all files of a host's directory; see package tarstream
}

// File is a file of a [Directory].
type File struct {
	Size    int64
	Version string // differs whenever the content does
}
