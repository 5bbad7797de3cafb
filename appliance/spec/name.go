package spec

import "fmt"

// CheckName checks a name of a host, which must be one DNS label so that it can be a host name and part of a file name.
// An empty name passes: it leaves the choice to the site.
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
