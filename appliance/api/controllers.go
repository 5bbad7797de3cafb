package api

// AuthorityRequest is a discovered machine's request for a controller CA. The holder of the site's root key signs it,
// and sends the certificate with the approval.
type AuthorityRequest struct {
	Schema  int    `json:"schema"`  // format version, always 1
	Host    string `json:"host"`    // host ID, which the certificate names
	Node    string `json:"node"`    // certificate signing request of the node key, PEM
	Request string `json:"request"` // certificate signing request of the CA key, PEM
	Proof   []byte `json:"proof"`   // signature of the node key over request
}

// Handover is a request to switch over to another controller, and its result.
type Handover struct {
	// Name or ID of the controller that becomes active; by default the site chooses one.
	Host  string `json:"host,omitempty"`
	Check bool   `json:"check,omitempty"` // change nothing, and only check that a switchover is possible
	From  string `json:"from,omitempty"`  // name of the previously active controller; set by the server
	URL   string `json:"url,omitempty"`   // API URL of the new active controller; set by the server
}
