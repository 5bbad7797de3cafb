package api

import "encoding/json"

// Inspection is the state of Ceph or Kubernetes in their own terms, for a support bundle. It is read for each request.
type Inspection struct {
	Host  string           `json:"host"`  // name of the host that has read it
	Files []InspectionFile `json:"files"` // results of the single queries
}

// InspectionFile is the result of one query. It has either text or JSON, unless the query has failed.
type InspectionFile struct {
	Name string          `json:"name"`           // name of a file for it, such as osd-tree.txt
	Text string          `json:"text,omitempty"` // output of a command
	JSON json.RawMessage `json:"json,omitempty"` // list of objects
	// Why the result is missing or incomplete.
	Error string `json:"error,omitempty"`
}
