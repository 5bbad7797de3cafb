// Package worker runs backupd, and defines its protocol: a [Config] and then requests on its standard input, and a
// response to each on its standard output, all in JSON. Secrets are therefore in no file and no argument.
//
// backupd moves the data, and has no access to the site. It exits when its input ends, so it cannot outlive the control
// plane that has started it.
package worker

import (
	"io"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/ceph/rbd"
	"roost/appliance/spec"
)

// Config is the configuration of one process.
type Config struct {
	Target   *spec.BackupTarget
	Password string
	Site     string // name
	Root     []byte // public root key, as an uncompressed point
	ReadOnly bool
	Create   bool  // an empty target gets a repository
	Wait     bool  // a reader waits for an unreachable target, as a writer does
	Limit    int64 // bytes per second; 0: none

	Lock     time.Duration     // period of Object Lock; 0: none
	AsOf     time.Time         // time of the state that a reader gets; zero: the present
	Every    map[string]string // the setting backup.data.every
	Frequent bool              // the new backups are between the daily ones
	Cache    string            // directory for the index; empty: none

	Signature []byte // signature of the password, for a repository that is written; see package provenance
	Signer    string // fingerprint of the CA that has made it

	Ceph     *rbd.Access // nil: no request needs it
	Gateways Gateways
	Env      []string `json:"-"` // additions to the environment

	// PrepareCeph creates the user in Ceph, before the first request that needs it. It may be nil.
	PrepareCeph func() error `json:"-"`
}

// Request has exactly one field that is set. The first request that needs the repository opens it.
type Request struct {
	List   bool
	Save   *Item
	Verify string // ID of a backup
	File   *Part  // returns a file of a backup
	Send   *Transfer
	Prune  *spec.BackupRetention
	Forget bool // deletes the damaged backups, and returns them

	ExtendLocks bool

	Browse *Path // lists a directory of a tree
	Fetch  *Path // writes a file or a directory of a tree, in ascending order
	Chunk  *Chunk

	Read *Part       // writes the chunks of a disk that are not all zeros, in ascending order
	To   io.WriterAt `json:"-"` // destination of Read and Fetch

	Images   string // a pool, whose images it lists
	Describe string // POOL/NAME
	Remove   string // POOL/NAME
	Snapshot *Disk  // takes its snapshot
	Restore  *Restoration
	Commit   *Restoration // completes one that has StageOnly
	Compare  *Part        // compares a disk of a backup with its snapshot, if the image still has that
	Sweep    *Sweep

	Files, Bucket *Tree
	Directory     *Directory
}

// needsCeph reports whether backupd connects to Ceph for a request.
func (r Request) needsCeph() bool {
	return r.Images != "" || r.Describe != "" || r.Remove != "" || r.Snapshot != nil || r.Restore != nil ||
		r.Commit != nil || r.Compare != nil || r.Sweep != nil || r.Files != nil || r.Bucket != nil ||
		r.Save != nil && len(r.Save.Disks) > 0
}

// Item is something to back up.
type Item struct {
	Kind, ID, Name string
	Consistency    string
	Disks          []Disk
	Files          map[string][]byte
	Paths          map[string]string // further files, on this host
	Socket         string            // provides further disks and files, and the consistency; see package sparse
}

// Transfer writes disks and files of a backup to a socket; see package sparse.
type Transfer struct {
	Backup, Socket string
	Disks          []string // names; none: all
	Files          []string
}

// Disk is a disk in Ceph.
type Disk struct {
	Name     string
	Image    string // POOL/NAME
	Snapshot string
	// Unsettled is set if writes in flight may reach the snapshot after it has been read. No later diff would report
	// them, so the next backup does not build on this one.
	Unsettled bool
}

// Part is a file or disk of a backup.
type Part struct {
	Backup, Name string
	Image        string // POOL/NAME to which a disk is written
}

// Path is a file or a directory in the tree of a backup.
type Path struct {
	Backup, Path string
	After        string // cursor of a list
	Limit        int    // entries of a list
	Raw          bool   // Fetch writes only the content of a file, instead of a tar archive
}

// Chunk is a part of a disk in a backup.
type Chunk struct {
	Backup, Disk string
	Index        int64
}

// Restoration creates images from the disks of a backup. They get their names only when all are complete.
type Restoration struct {
	Backup  string
	Images  []Image
	Replace bool // an image may exist already; it must not be in use
	// StageOnly leaves the images under their temporary names, until a request to commit them or the next sweep.
	StageOnly bool
}

// Image is an image to restore.
type Image struct {
	rbd.Settings
	Disk     string // name in the backup
	Name     string // POOL/NAME
	MinSize  int64  // bytes
	Snapshot string // a protected one to create; may be empty
}

// Sweep removes the snapshots in some pools that the next backups of some items do not need.
type Sweep struct {
	Pools []string
	Items []string // KIND/ID
	Blind bool     // the items are unknown, so each image keeps its oldest snapshot
}

// Response is the result of a request.
type Response struct {
	Error   string
	Missing bool // the error is that a backup does not have what was asked for
	Crashed bool // a client of Ceph has exited, and only a new process starts it again
	// Progress marks a response without a result: the request is still making progress, and further responses follow.
	Progress bool

	Backups api.DataBackups // result of List and Forget
	Data    []byte          // result of File and Chunk
	Files   api.BackupFiles // result of Browse
	Until   time.Time       // result of ExtendLocks
	Image   *rbd.Image      // result of Describe; nil: it does not exist

	Images, Namespaces []string // result of Images
	Settled            bool     // result of Snapshot; see [rbd.Cluster.TakeSnapshot]

	Offset *int64 // offset of Data, if this is a chunk of Read; further responses follow

	Buckets []string // result of [Names]
	Lost    bool     // result of [Check]
	Aside   string   // directory of CephFS with the files that [Commit] has replaced

	OldVersions bool // result of [Versions]

	Exists    bool     // result of [Exists]
	Snapshots []string // result of [Snapshots], as /DIRECTORY@NAME
}
