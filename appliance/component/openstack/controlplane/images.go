package controlplane

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/gophercloud/gophercloud/v2/openstack/image/v2/images"

	"roost/appliance/component"
	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/session"
	"roost/appliance/component/openstack/vmimage"
	"roost/appliance/spec"
)

// namesProperty lists the declared properties of an image, so that they can be removed with their declaration.
const namesProperty = "roost_properties"

// declaredImages returns the images of a configuration, which may be nil.
func declaredImages(o *spec.OpenStack) (list []vmimage.Source) {
	if o == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(o.Images)) {
		i := o.Images[name]
		properties := map[string]string{vmimage.DeclaredProperty: i.SHA256}
		maps.Copy(properties, i.Properties)
		if len(i.Properties) > 0 {
			properties[namesProperty] = strings.Join(slices.Sorted(maps.Keys(i.Properties)), " ")
		}
		list = append(list, vmimage.Source{Name: name, Location: i.URL, SHA256: i.SHA256, Format: i.Format,
			Properties: properties})
	}
	return list
}

// images ensures the declared images. One that fails does not block the others.
func (c *configurator) images(ctx context.Context, importer *vmimage.Importer) (err error) {
	for _, desired := range declaredImages(&c.plan.Spec) {
		err = errors.Join(err, c.image(ctx, importer, desired))
	}
	return err
}

// image ensures one image. If its file changes, the new image is created before the old one is deleted. Existing VMs
// keep their disks.
func (c *configurator) image(ctx context.Context, importer *vmimage.Importer, desired vmimage.Source) error {
	client := c.Service("image")
	name := desired.Name
	page, err := images.List(client, images.ListOpts{Name: name, Visibility: images.ImageVisibilityPublic}).
		AllPages(ctx)
	if err != nil {
		return fmt.Errorf("cannot read images: %w", err)
	}
	list, err := images.ExtractImages(page)
	if err != nil {
		return fmt.Errorf("cannot read images: %w", err)
	}
	var current string
	var old []string
	var changes images.UpdateOpts
	for _, i := range ownImages(c.Session, list) {
		switch sum, declared := i.Properties[vmimage.DeclaredProperty].(string); {
		case !declared: // created by a user
		case current == "" && i.Status == images.ImageStatusActive && strings.EqualFold(sum, desired.SHA256):
			current = i.ID
			changes = propertyChanges(i.Properties, desired.Properties)
		default:
			old = append(old, i.ID)
		}
	}
	if current != "" && len(old)+len(changes) == 0 {
		return nil
	}
	return c.ensure("image "+name, func() (err error) {
		if current == "" {
			err = importer.Import(ctx, c.Session, desired,
				func(progress string) { component.ReportProgress(ctx, "image "+name+": "+progress) })
		} else if len(changes) > 0 {
			err = images.Update(ctx, client, current, changes).Err
		}
		if err != nil {
			return err
		}
		return retireAll(ctx, c.Session, name, old)
	})
}

func retireAll(ctx context.Context, s *session.Session, name string, ids []string) error {
	client := s.Service("image")
	for _, id := range ids {
		if err := retire(ctx, client, id); err != nil {
			return err
		}
	}
	return clearHidden(ctx, s, name)
}

// propertyChanges returns the changes that give an image its desired properties. It keeps those that users have set.
func propertyChanges(have map[string]any, desired map[string]string) (changes images.UpdateOpts) {
	declared, _ := have[namesProperty].(string)
	for _, name := range append(strings.Fields(declared), namesProperty) {
		if have[name] != nil && desired[name] == "" {
			changes = append(changes, images.UpdateImageProperty{Op: images.RemoveOp, Name: name})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(desired)) {
		if have[name] != desired[name] { // glance's add also replaces
			changes = append(changes, images.UpdateImageProperty{Op: images.AddOp, Name: name, Value: desired[name]})
		}
	}
	return changes
}

// ownImages returns the images of a list that belong to the project of a session.
func ownImages(s *session.Session, list []images.Image) []images.Image {
	return openstack.OwnedBy(s.Project(), list, func(i images.Image) string { return i.Owner })
}
