package container

import (
	"fmt"
	"strings"

	registries "github.com/google/go-containerregistry/pkg/name"
)

// Mirrors redirects image pulls to other registries, for sites without internet access. An image keeps its name: the
// recipe, the lock, the signature and the runtime all use the registry that publishes it.
type Mirrors []mirror

// mirror serves at location the repositories that are published under prefix. An empty prefix matches every registry.
type mirror struct{ prefix, location string }

// ParseMirrors parses the value of --image-mirror or ROOST_IMAGE_MIRROR. Entries are separated by spaces or commas:
// PREFIX=LOCATION for a registry or part of one (docker.io=mirror.example:5000/hub), or LOCATION alone for all others.
func ParseMirrors(s string) (Mirrors, error) {
	var all Mirrors
	for _, word := range strings.FieldsFunc(s, func(r rune) bool { return strings.ContainsRune(" ,\t\n", r) }) {
		prefix, location, ok := strings.Cut(word, "=")
		if !ok {
			prefix = ""
			location = word
		}
		location = strings.TrimRight(location, "/")
		// A host without a dot or port would be parsed as a Docker Hub namespace.
		at, err := registries.NewRepository(location+"/x", registries.StrictValidation)
		if err != nil || !strings.HasPrefix(location, at.RegistryStr()) || ok && prefix == "" ||
			strings.Contains(word, "://") {
			return nil, fmt.Errorf("cannot use image mirror %q: want HOST[:PORT][/PATH], or REGISTRY=HOST[:PORT][/PATH] for one registry", word)
		}
		all = append(all, mirror{familiarName(strings.TrimRight(prefix, "/")), location})
	}
	return all, nil
}

// familiarName replaces Docker Hub's API host in a repository name with docker.io.
func familiarName(name string) string {
	if rest, ok := strings.CutPrefix(name, registries.DefaultRegistry); ok {
		return "docker.io" + rest
	}
	return name
}

// resolve returns the repository to pull from: the mirror with the longest matching prefix, or else the original.
// There is no fallback from a mirror, because a site without internet access would wait for a timeout.
func (m Mirrors) resolve(published registries.Repository) (registries.Repository, error) {
	name := familiarName(published.Name())
	best := mirror{}
	for _, one := range m {
		within := one.prefix == "" || name == one.prefix || strings.HasPrefix(name, one.prefix+"/")
		if within && (best.location == "" || len(one.prefix) > len(best.prefix)) {
			best = one
		}
	}
	if best.location == "" {
		return published, nil
	}
	rest := published.RepositoryStr()
	if best.prefix != "" {
		rest = strings.TrimPrefix(strings.TrimPrefix(name, best.prefix), "/")
	}
	return registries.NewRepository(strings.TrimRight(best.location+"/"+rest, "/"), registries.StrictValidation)
}
