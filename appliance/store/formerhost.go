package store

// formerHost records the name of a forgotten host. [Forget] writes it for machines that were approved.
type formerHost struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

func formerHosts() Table[formerHost] {
	return Table[formerHost]{kind: "former-host", identify: func(h *formerHost) string { return h.ID }}
}

// FormerNames returns the names of forgotten hosts by id. Events and cleared alarms still refer to these ids.
func (tx *Tx) FormerNames() map[string]string {
	names := map[string]string{}
	for _, h := range formerHosts().Scan(tx) {
		names[h.ID] = h.Name
	}
	return names
}
