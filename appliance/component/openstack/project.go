package openstack

import "slices"

// OwnedBy returns the objects of a list that belong to the project with an ID. owner returns the project of one.
//
// Each lookup of glance's or neutron's objects by a name or property needs it. These services show an admin the objects
// of all projects, whose members can give them any name, description, tag or property.
func OwnedBy[T any](project string, list []T, owner func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return owner(item) != project })
}
