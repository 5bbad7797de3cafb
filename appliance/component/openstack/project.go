package openstack

import (
	"slices"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack/identity/v3/tokens"
	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"
)

// OwnedBy returns the objects of a list that belong to the project with an ID. owner returns the project of one.
//
// Each lookup of glance's or neutron's objects by a name or property needs it. These services show an admin the objects
// of all projects, whose members can give them any name, description, tag or property.
func OwnedBy[T any](project string, list []T, owner func(T) string) []T {
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return owner(item) != project })
}

// projectOf returns the ID of the project to which a client has logged in, or "" if it has not.
func projectOf(provider *gophercloud.ProviderClient) string {
	token, ok := provider.GetAuthResult().(tokens.CreateResult)
	if !ok {
		return ""
	}
	project, err := token.ExtractProject()
	if err != nil || project == nil {
		return ""
	}
	return project.ID
}

// ownImages returns the images of a list that belong to the project of a client.
func ownImages(client *gophercloud.ServiceClient, list []images.Image) []images.Image {
	return OwnedBy(projectOf(client.ProviderClient), list, func(i images.Image) string { return i.Owner })
}
