package keys

import (
	"crypto"
	"fmt"
)

// Policy returns the key that signs PCR policies (RSA-2048), or nil for a set of release 0.3 or earlier.
func (s *Set) Policy() crypto.Signer { return s.keys[Policy].signer }

// AddPolicy adds a policy key to a set that has none: that of a signing command, or a new one if command is empty.
func AddPolicy(dir, command string) error {
	s, err := Open(dir)
	if err != nil {
		return err
	}
	if s.Policy() != nil {
		return fmt.Errorf("cannot add a policy key: %s has one; to replace it, run roost keys rotate start policy", dir)
	}
	files, err := generate(Policy, "", command)
	if err != nil {
		return err
	}
	return writeAll(dir, files)
}
