package boot

import (
	"fmt"
	"strconv"
	"strings"

	"roost/images/disk"
)

// Name is the file name of a UKI in EFI/Linux, parsed as systemd-boot does (UAPI.1, boot counting).
type Name struct {
	Base    string // name without counters and ".efi", for example "edge_2026.11.1"
	Counted bool   // the name carries counters: the version is on trial, or bad
	Left    int    // attempts left; a counted name with 0 is bad: sorted last, but bootable
	Done    int    // attempts made
}

const suffix = ".efi"

// BaseName returns the name, without counters, of the UKI of one version of a recipe.
func BaseName(recipe, version string) string { return disk.UKIName(recipe, version) }

// SplitBase is the inverse of BaseName. The version is empty if base has none.
func SplitBase(base string) (recipe, version string) {
	// Names and versions cannot contain '_'. A rebuilt release has a third part.
	parts := strings.Split(strings.TrimPrefix(base, "_"), "_")
	if len(parts) > 1 {
		version = parts[1]
	}
	return parts[0], version
}

// ParseName parses a file name. It returns false for names that systemd-boot ignores. As in systemd-boot, malformed
// counters are part of the base.
func ParseName(file string) (Name, bool) {
	if len(file) <= len(suffix) || !strings.EqualFold(file[len(file)-len(suffix):], suffix) {
		return Name{}, false
	}
	if file[0] == '.' || strings.HasPrefix(file, disk.HiddenUKI) {
		return Name{}, false
	}
	stem := file[:len(file)-len(suffix)]
	plus := strings.LastIndexByte(stem, '+')
	if plus < 0 {
		return Name{Base: stem}, true
	}
	left, done, dash := strings.Cut(stem[plus+1:], "-")
	name := Name{Base: stem[:plus], Counted: true}
	var ok bool
	name.Left, ok = parseCounter(left)
	if !ok {
		return Name{Base: stem}, true
	}
	name.Done, ok = parseCounter(done)
	if dash && !ok {
		return Name{Base: stem}, true
	}
	return name, true
}

// parseCounter parses a counter of at most INT_MAX, the limit of systemd-boot.
func parseCounter(s string) (int, bool) {
	for _, c := range []byte(s) {
		if c < '0' || c > '9' {
			return 0, false
		}
	}
	n, err := strconv.ParseInt(s, 10, 32)
	return int(n), err == nil
}

// String is the file name.
func (n Name) String() string {
	if !n.Counted {
		return n.Base + suffix
	}
	return fmt.Sprintf("%s+%d-%d%s", n.Base, n.Left, n.Done, suffix)
}

// Bad reports whether no attempt is left. The loader boots such a file only as a last resort.
func (n Name) Bad() bool { return n.Counted && n.Left == 0 }

// Tried returns the name to which the loader renames the file before starting it.
func (n Name) Tried() Name {
	if n.Counted {
		n.Left = max(n.Left-1, 0)
		n.Done++
	}
	return n
}
