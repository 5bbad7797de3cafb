package worker

// Action is what a request does with CephFS or with a bucket.
type Action string

// Actions.
const (
	Save    Action = "save"
	Check   Action = "check"   // sets [Response.Lost]
	Create  Action = "create"  // creates a bucket
	Replace Action = "replace" // replaces or creates a bucket

	Stage  Action = "stage"  // copies files to a temporary directory of CephFS
	Commit Action = "commit" // moves them to their place; it follows Stage

	Remove Action = "remove" // only a subvolume
	Clean  Action = "clean"  // removes what earlier jobs have left in CephFS
	Names  Action = "names"  // lists the buckets

	Versions Action = "versions" // sets [Response.OldVersions] for a bucket

	Exists    Action = "exists"    // sets [Response.Exists] for a name in the root of CephFS
	Snapshots Action = "snapshots" // sets [Response.Snapshots] for CephFS
)

// UsersName takes the place of a bucket's name for the users of the gateway. frozen: backups have it
const UsersName = ".users"

// Tree is a request for CephFS or for a bucket.
type Tree struct {
	Action Action
	// Name is that of a bucket. In CephFS it is that of a subvolume of Kubernetes, or empty for all other files.
	Name   string
	Item   *Item  // item to save
	Backup string // backup to restore; Check needs it for the users, and with Merge
	Quota  int64  // bytes of a restored subvolume
	// Directory makes Stage and Commit create a directory with this name in the root of CephFS.
	Directory string
	// Snapshot makes Check report whether the subvolume has lost its snapshot with this name.
	Snapshot string
	// Merge keeps the objects of a bucket, and adds the missing ones. Check then reports whether any is missing.
	Merge bool
}

// Gateways are the site's S3 gateways.
type Gateways struct {
	URLs []string
	Root string // certificate of their authority, in PEM
}
