package config

import (
	"cmp"

	"roost/appliance/spec"
)

// keptDefaults returns networkDefaults for a replaced configuration. An omitted value is kept, because clients of
// earlier releases drop it. The legacy defaults are stored as those releases stored them, without a value.
func keptDefaults(want, have string) string {
	if want == spec.LegacyDefaults {
		return ""
	}
	return cmp.Or(want, have)
}
