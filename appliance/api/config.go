package api

// ConfigPlan is what a change of the site's configuration means for its hosts.
type ConfigPlan struct {
	Revision int64            `json:"revision"` // of the site's configuration that the change was held against
	Hosts    []HostConfigPlan `json:"hosts"`    // in the order of their names
}

// HostConfigPlan is what changes on one host.
type HostConfigPlan struct {
	ID      string        `json:"id"`
	Name    string        `json:"name"`
	Changes []FieldChange `json:"changes,omitempty"`
	// fields in which the host keeps a value of its own, whatever the site's
	Own []string `json:"own,omitempty"`
}

// FieldChange is another value of one field, without passwords.
type FieldChange struct {
	Field  string `json:"field"`            // with the groups it is in: kubernetes.kubelet.maxPods
	Before any    `json:"before,omitempty"` // absent when the field was not set
	After  any    `json:"after,omitempty"`  // absent when the field is no longer set
}

// FollowRequest names fields in which a host gives up its own value for the site's.
type FollowRequest struct {
	// as in [HostConfigPlan]; a group stands for all that is in it, and all for everything
	Fields []string `json:"fields"`
}
