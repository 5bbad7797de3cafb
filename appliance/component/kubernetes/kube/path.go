package kube

import (
	"fmt"
	"net/url"
	"strings"
)

// PathOf returns the API path of an object.
func PathOf(o Object) (string, error) {
	version, _ := o["apiVersion"].(string)
	kind, _ := o["kind"].(string)
	meta, _ := o["metadata"].(Object)
	name, _ := meta["name"].(string)
	namespace, _ := meta["namespace"].(string)
	if version == "" || kind == "" || name == "" {
		return "", fmt.Errorf("cannot apply object %v: it has no apiVersion, kind or name", meta)
	}
	base := "/apis/" + version
	if !strings.Contains(version, "/") {
		base = "/api/" + version
	}
	if namespace != "" {
		base += "/namespaces/" + url.PathEscape(namespace)
	}
	return base + "/" + plural(kind) + "/" + url.PathEscape(name), nil
}

// plural returns the resource name of a kind. It handles only the kinds in our manifests.
func plural(kind string) string {
	lower := strings.ToLower(kind)
	if strings.HasSuffix(lower, "ss") {
		return lower + "es"
	}
	return lower + "s"
}

// NodePath returns the API path of a Node.
func NodePath(name string) string { return "/api/v1/nodes/" + url.PathEscape(name) }

// ClaimPath returns the API path of a PersistentVolumeClaim.
func ClaimPath(namespace, name string) string {
	return "/api/v1/namespaces/" + url.PathEscape(namespace) + "/persistentvolumeclaims/" + url.PathEscape(name)
}
