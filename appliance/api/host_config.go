package api

import (
	"maps"
	"net/url"
	"slices"

	"roost/appliance/spec"
)

// ConfigFor returns the configuration that a host of this personality receives: c without the credentials for which
// the host has no use.
func (p Personality) ConfigFor(c *spec.Config) *spec.Config {
	out := *c
	if c.OpenStack != nil && !p.RunsControlPlane() { // controllers fetch the images
		out.OpenStack = withoutImageCredentials(*c.OpenStack)
	}
	if !p.RunsControlPlane() { // controllers read the UPS
		out.UPS = c.UPS.WithoutPassword()
	}
	if p == "witness" && c.Kubernetes.UsesSiteRegistry() { // the site signs in for its pulls
		out.Kubernetes = withoutRegistryCredentials(*c.Kubernetes)
	}
	return &out
}

func withoutImageCredentials(o spec.OpenStack) *spec.OpenStack {
	o.Images = maps.Clone(o.Images)
	for name, image := range o.Images {
		if u, err := url.Parse(image.URL); err == nil { // it was validated
			image.URL = (&url.URL{Scheme: u.Scheme, Host: u.Host, Path: u.Path, RawPath: u.RawPath}).String()
			o.Images[name] = image
		}
	}
	return &o
}

func withoutRegistryCredentials(k spec.Kubernetes) *spec.Kubernetes {
	k.Registries = slices.Clone(k.Registries)
	for i := range k.Registries {
		k.Registries[i].Username = ""
		k.Registries[i].Password = ""
	}
	return &k
}
