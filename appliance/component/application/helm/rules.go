package helm

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/component/registry"
	"roost/images"
)

// Annotations of objects.
const (
	PolicyAnnotation  = "helm.sh/resource-policy"   // with the value keep, Helm does not delete the object
	ReleaseAnnotation = "meta.helm.sh/release-name" // Helm sets it, except on hooks
	HookOfAnnotation  = "roost.local/hook-of"       // name of the release that a hook belongs to

	hookAnnotation       = "helm.sh/hook"
	hookDeleteAnnotation = "helm.sh/hook-delete-policy"
	secretsAnnotation    = "roost.local/secrets" // generation of the application's Secrets
)

// Rules are the changes that the site makes to the manifests of a chart, including its hooks.
type Rules struct {
	Release   string
	Namespace string                   // the site owns it, so the chart's object for it is dropped
	Images    map[string]images.Digest // images of the package, by their normalized names
	Secrets   int                      // generation of the Secrets; a new one restarts the pods
}

// Apply copies a stream of manifests. It pins the images to their digests, and protects data from deletion. It fails
// for a container whose image is not in the package.
func (r *Rules) Apply(input io.Reader, output io.Writer) error {
	decoder := yaml.NewDecoder(input)
	for {
		var document yaml.Node
		if err := decoder.Decode(&document); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return fmt.Errorf("cannot read the chart's manifests: %w", err)
		}
		object := document.Content[0]
		if err := expandAliases(object); err != nil {
			return fmt.Errorf("cannot read a manifest of the chart: %w", err)
		}
		if object.Kind != yaml.MappingNode || r.isOwnNamespace(object) {
			continue
		}
		if err := r.change(object); err != nil {
			return fmt.Errorf("%s %s: %w", text(object, "kind"), text(object, "metadata", "name"), err)
		}
		encoded, err := yaml.Marshal(object)
		if err != nil {
			return err
		}
		if _, err := fmt.Fprintf(output, "---\n%s", encoded); err != nil {
			return err
		}
	}
}

func (r *Rules) isOwnNamespace(object *yaml.Node) bool {
	return text(object, "kind") == "Namespace" && text(object, "metadata", "name") == r.Namespace
}

func (r *Rules) change(object *yaml.Node) error {
	hooks := text(object, "metadata", "annotations", hookAnnotation)
	if hooks != "" {
		set(object, r.Release, "metadata", "annotations", HookOfAnnotation)
	}
	r.protect(object)
	if items := find(object, "items"); items != nil && strings.HasSuffix(text(object, "kind"), "List") {
		for _, item := range items.Content {
			if r.protect(item) { // Helm reads only the annotations of the list before it uninstalls
				return errors.New("it has an item with data; give that a document of its own")
			}
		}
	}
	isTest := hooks == "test" || hooks == "test-success" // the site runs no tests
	return r.pin(object, !isTest)
}

// protect changes an object whose deletion would delete data. It reports whether Helm must keep the object.
func (r *Rules) protect(object *yaml.Node) (kept bool) {
	kind := text(object, "kind")
	if r.Secrets > 0 && slices.Contains([]string{"Deployment", "StatefulSet", "DaemonSet"}, kind) {
		set(object, strconv.Itoa(r.Secrets), "spec", "template", "metadata", "annotations", secretsAnnotation)
	}
	switch kind {
	case "StatefulSet":
		const policy = "persistentVolumeClaimRetentionPolicy"
		if find(object, "spec", policy) != nil {
			set(object, "Retain", "spec", policy, "whenDeleted")
			set(object, "Retain", "spec", policy, "whenScaled")
		}
	case "Secret": // it may have the generated password of the data in a claim
		if text(object, "metadata", "annotations", hookAnnotation) == "" {
			set(object, "keep", "metadata", "annotations", PolicyAnnotation)
		}
	case "PersistentVolumeClaim", "PersistentVolume", "Namespace", "CustomResourceDefinition":
		set(object, "keep", "metadata", "annotations", PolicyAnnotation)
		if text(object, "metadata", "annotations", hookAnnotation) != "" {
			// Without a policy, Helm deletes a hook before it runs again. It ignores an unknown one.
			set(object, "never", "metadata", "annotations", hookDeleteAnnotation)
		}
		return true
	}
	return false
}

// pin adds the digest to each field image that names an image of the package.
func (r *Rules) pin(n *yaml.Node, strict bool) error {
	for _, list := range []string{"containers", "initContainers"} {
		if containers := find(n, list); containers != nil && strict {
			if err := r.checkContainers(containers); err != nil {
				return err
			}
		}
	}
	for _, image := range []*yaml.Node{find(n, "image"), find(n, "image", "reference")} {
		if digest := r.digestOf(text(image)); digest != "" && !strings.Contains(image.Value, "@") {
			image.Value += "@" + string(digest)
		}
	}
	if kind := text(n, "kind"); kind == "ConfigMap" || kind == "Secret" { // their values are the user's text
		return nil
	}
	for _, child := range n.Content {
		if err := r.pin(child, strict); err != nil {
			return err
		}
	}
	return nil
}

func (r *Rules) checkContainers(list *yaml.Node) error {
	for _, container := range list.Content {
		if image := text(container, "image"); image != "" && r.digestOf(image) == "" {
			return fmt.Errorf("the package does not have its image %s; pack the chart with these values, or with "+
				"--image", image)
		}
	}
	return nil
}

// digestOf returns the digest of an image of the package, or "".
func (r *Rules) digestOf(image string) images.Digest {
	name, err := registry.ParseName(image)
	if err != nil {
		return ""
	}
	return r.Images[name.String()]
}
