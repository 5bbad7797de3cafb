package kube

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
)

// ErrNotFound means that an object does not exist.
var ErrNotFound = errors.New("not found")

// StatusError is an error response of an API server. With the status 404 it is [ErrNotFound].
type StatusError struct {
	Method, Path string // request that has failed
	Status       int    // HTTP status code
	Message      string // the server's explanation, in one line
}

func (e *StatusError) Error() string {
	if e.Status == http.StatusNotFound {
		return fmt.Sprintf("cannot find %s in Kubernetes: %v", e.Path, ErrNotFound)
	}
	return fmt.Sprintf("cannot %s %s in Kubernetes: %d %s", e.Method, e.Path, e.Status, e.Message)
}

// Is reports whether the response means [ErrNotFound].
func (e *StatusError) Is(target error) bool {
	return target == ErrNotFound && e.Status == http.StatusNotFound
}

// HasStatus reports whether an error is a response with an HTTP status code.
func HasStatus(err error, status int) bool {
	response, ok := errors.AsType[*StatusError](err)
	return ok && response.Status == status
}

// unavailableError is the error of a request that no API server has handled.
type unavailableError struct{ error }

// IsUnavailable reports whether no API server has handled a request, so that it may succeed after a failover.
func IsUnavailable(err error) bool { return errors.As(err, new(unavailableError)) }

// Unwrap returns the cause.
func (e unavailableError) Unwrap() error { return e.error }

// summarize shortens a plain-text response to one line. From a list of checks, such as that of /readyz, it keeps the
// failed ones.
func summarize(text string) string {
	var failing, all []string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if check, ok := strings.CutPrefix(line, "[-]"); ok {
			failing = append(failing, check)
		}
		all = append(all, line)
	}
	if len(failing) > 0 {
		all = failing
	}
	return strings.Join(all, "; ")
}

// IgnoreNotFound returns nil for [ErrNotFound], and any other error unchanged.
func IgnoreNotFound(err error) error {
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}
