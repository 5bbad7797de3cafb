package store

// FormerHost is the name that a forgotten host had. Events and cleared alarms still refer to its id.
type FormerHost struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// FormerHosts are written by [Forget], for machines that were approved.
func FormerHosts() Table[FormerHost] {
	return Table[FormerHost]{kind: "former-host", identify: func(h *FormerHost) string { return h.ID }}
}
