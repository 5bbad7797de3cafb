package api

// Prefixes of entries in [Report.Supports] for the data that the services of a recipe keep on a host's own disk.
const (
	// DirectoryFeature is followed by the absolute path of a directory that the host can save and restore.
	DirectoryFeature = "state-directory"
	// GroupDataFeature is followed by the name of a service group, and the absolute path of its data.
	GroupDataFeature = "service-data/"
)
