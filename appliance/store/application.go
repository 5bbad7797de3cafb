package store

// ApplicationRemoval records that somebody has removed an application from the site configuration on purpose. An entry
// that is missing without this record is not uninstalled.
type ApplicationRemoval struct {
	Schema int    `json:"schema"`          // version of this format, 1
	By     string `json:"by"`              // author of the change
	Admin  bool   `json:"admin,omitempty"` // the author may change a clusterWide application
	// Revision of the site configuration that the change has undone; absent unless it is the rollback of an order.
	Undoes int64 `json:"undoes,omitempty"`
}

// ApplicationRemovals holds the removals by the name of the application, until that is configured again.
func ApplicationRemovals() Table[ApplicationRemoval] {
	return TableOf[ApplicationRemoval]("applicationremoval")
}
