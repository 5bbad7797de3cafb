// Package sddl is a stub for the parser of Windows security descriptors that go-smb2 imports.
//
// The real module is under the LGPL, which would put conditions on every program that links it statically. Roost reads
// and sets no permissions on a share, so this has only the declarations that go-smb2 references.
package sddl

import "errors"

// SecurityDescriptor has no content.
type SecurityDescriptor struct{}

// FromBinary always fails.
func FromBinary([]byte) (*SecurityDescriptor, error) {
	return nil, errors.New("cannot parse security descriptor: built without support for them")
}

// Binary returns nothing.
func (*SecurityDescriptor) Binary() []byte { return nil }
