package spec

// Kinds of items that release 0.4 does not know. It lists and exports their backups, and skips them in a restore.
const (
	DataRegistry = "registry"
	DataCeph     = "ceph"
	DataState    = "state"
)
