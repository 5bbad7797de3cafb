package openstack

import (
	"slices"

	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/component/openstack/session"
)

// OwnedBy returns the objects of a list that belong to the project with an ID. owner returns the project of one.
//
// Each lookup of glance's or neutron's objects by a name or property needs it. These services show an admin the objects
// of all projects, whose members can give them any name, description, tag or property.
func OwnedBy[T any](project string, list []T, owner func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return owner(item) != project })
}

// ownImages returns the images of a list that belong to the project of a session.
func ownImages(s *session.Session, list []images.Image) []images.Image {
	return OwnedBy(s.Project(), list, func(i images.Image) string { return i.Owner })
}
