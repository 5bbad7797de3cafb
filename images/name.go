package images

import "fmt"

// ParseName validates s as the name of a recipe and its releases: 1 to 48 characters of a-z and 0-9, with single '-'
// between them. Such a name is valid as an OCI repository component, as a DNS label, and in a file name on the ESP (no
// '_', '+' or '.').
func ParseName(s string) (string, error) {
	if s == "" || len(s) > 48 {
		return "", fmt.Errorf("cannot parse name %q: want 1 to 48 characters", s)
	}
	for i, c := range []byte(s) {
		switch {
		case isDigit(c), c >= 'a' && c <= 'z':
		case c == '-' && i > 0 && i < len(s)-1 && s[i-1] != '-':
		default:
			return "", fmt.Errorf("cannot parse name %q: want words of a-z and 0-9 joined by single '-'", s)
		}
	}
	return s, nil
}
