package charter

import (
	"slices"

	"roost/appliance/api"
)

// IsAdmin reports whether a charter lists a public key as that of an admin.
func IsAdmin(c api.Charter, key string) bool {
	return slices.ContainsFunc(c.Admins, func(p api.Person) bool { return p.Key == key })
}
