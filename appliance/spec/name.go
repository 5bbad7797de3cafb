package spec

import "fmt"

// CheckName checks that a host name is a single DNS label, so that it is also safe in file names. An empty name is
// valid: the site then chooses one.
func CheckName(name string) error {
	if len(name) > 63 {
		return fmt.Errorf("cannot use host name %q: longer than 63 characters", name)
	}
	for i, c := range []byte(name) {
		letter := c >= 'a' && c <= 'z' || c >= '0' && c <= '9'
		if !letter && (c != '-' || i == 0 || i == len(name)-1) {
			return fmt.Errorf("cannot use host name %q: want a-z, 0-9 and inner hyphens", name)
		}
	}
	return nil
}
