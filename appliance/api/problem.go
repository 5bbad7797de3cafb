package api

import (
	"errors"
	"fmt"
)

// Kind classifies an error, for code that branches on it. The server maps kinds to HTTP statuses and RFC 9457 problem
// types in one place.
type Kind string

// The kinds of error. The zero Kind is an internal error of the server.
const (
	Invalid  Kind = "invalid"   // the request is malformed, regardless of the state
	NotFound Kind = "not-found" // the named object does not exist
	Conflict Kind = "conflict"  // the request conflicts with the current state
	Denied   Kind = "denied"    // the caller is not authorized
	Busy     Kind = "busy"      // a limit is reached; retry later
	Gone     Kind = "gone"      // the object was removed, or the requested history is compacted

	Misdirected Kind = "misdirected" // another controller is active; see Problem.Controller
	NotAllowed  Kind = "not-allowed" // the path exists, but not with this method
)

// Problem is an error of the API in the form of RFC 9457 (application/problem+json).
type Problem struct {
	// "urn:roost:problem:" followed by the kind, or about:blank for an internal error.
	Type   string `json:"type"`
	Title  string `json:"title"`  // short text for the kind
	Status int    `json:"status"` // HTTP status code
	// Message in the form "cannot VERB OBJECT: cause"; its wording can change between releases.
	Detail string `json:"detail"`
	Hint   string `json:"hint,omitempty"` // suggested next step
	Kind   Kind   `json:"kind,omitempty"` // kind of error; absent for an internal error
	// Cause of the error, if programs can act on it. Programs decide by the kind and the code, never by the detail.
	Code Code `json:"code,omitempty" enum:"no-route,unknown-field,canceled,interrupted,not-cancelable,no-disk-space,workload-started,hidden-backups,controller-retired,too-many-calls,screen-code-needed,access-ended"`

	// URL of the active controller if the kind is misdirected; absent while no controller is active.
	Controller string `json:"controller,omitempty"`
	// For a host that is gone: ID of the lock whose drain has completed, if the host must now erase its disks.
	Reset string `json:"reset,omitempty"`
}

// Errorf returns a problem of this kind with a formatted detail.
func (k Kind) Errorf(format string, args ...any) *Problem {
	return &Problem{Kind: k, Detail: fmt.Sprintf(format, args...)}
}

// Wrap gives an error this kind and keeps its text and its code. It returns a problem or nil unchanged.
func (k Kind) Wrap(err error) error {
	var p *Problem
	if err == nil || errors.As(err, &p) {
		return err
	}
	return &Problem{Kind: k, Code: CodeOf(err), Detail: err.Error()}
}

// In reports whether the first problem in err's chain is of this kind.
func (k Kind) In(err error) bool {
	var p *Problem
	return errors.As(err, &p) && p.Kind == k
}

// WithCode returns a copy of the problem with a code.
func (p *Problem) WithCode(code Code) *Problem {
	out := *p
	out.Code = code
	return &out
}

func (p *Problem) errorCode() Code { return p.Code }

func (p *Problem) Error() string {
	if p.Hint != "" {
		return p.Detail + " (" + p.Hint + ")"
	}
	return p.Detail
}
