package api

import (
	"errors"
	"fmt"
)

// Code identifies the cause of an error or of a state, for programs that decide by it. A code keeps its meaning in
// later releases, whereas the sentence beside it may change. Most causes have no code, and a later release may add
// codes, so a program treats an unknown code like none.
type Code string

// The codes of errors.
const (
	CodeNoRoute      Code = "no-route"      // the server has no such route; it may run an earlier release
	CodeUnknownField Code = "unknown-field" // the request has a field that the server does not support
	CodeCanceled     Code = "canceled"      // an operator canceled the operation
)

// Errorf is [fmt.Errorf] for an error with this code. An error of the API gets its code from [Problem.WithCode].
func (c Code) Errorf(format string, args ...any) error {
	return c.Wrap(fmt.Errorf(format, args...))
}

// Wrap gives an error this code and keeps its text and its chain. It returns nil for nil.
func (c Code) Wrap(err error) error {
	if err == nil || c == "" {
		return err
	}
	return &codedError{code: c, err: err}
}

// In reports whether this is the code of err.
func (c Code) In(err error) bool { return c != "" && CodeOf(err) == c }

// CodeOf returns the code of the first error in err's chain that is a [Problem] or was made by a [Code]. It returns
// the empty code if there is no such error.
func CodeOf(err error) Code {
	if found, ok := errors.AsType[coded](err); ok {
		return found.errorCode()
	}
	return ""
}

// coded is an error that can have a code.
type coded interface {
	error
	errorCode() Code
}

// codedError is an error with a code that is not a response of the API.
type codedError struct {
	code Code
	err  error
}

func (e *codedError) Error() string   { return e.err.Error() }
func (e *codedError) Unwrap() error   { return e.err }
func (e *codedError) errorCode() Code { return e.code }
