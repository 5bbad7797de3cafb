package packer

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"roost/appliance/command/display"
	"roost/appliance/component/registry"
)

// findings is what a rendered chart needs.
type findings struct {
	images   []string // images of its containers and volumes
	mentions []string // other fields named image, as in the resources of an operator
	rights   []string // reasons why it needs clusterWide
}

// clusterKinds has the kinds of Kubernetes that belong to no namespace, and common ones of other projects.
const clusterKinds = " APIService CSIDriver CSINode CertificateSigningRequest ClusterIssuer ClusterRole " +
	"ClusterRoleBinding ClusterTrustBundle CustomResourceDefinition DeviceClass FlowSchema GatewayClass IPAddress " +
	"IngressClass MutatingAdmissionPolicy MutatingAdmissionPolicyBinding MutatingWebhookConfiguration Namespace Node " +
	"PersistentVolume PriorityClass PriorityLevelConfiguration ResourceSlice RuntimeClass ServiceCIDR StorageClass " +
	"ValidatingAdmissionPolicy ValidatingAdmissionPolicyBinding ValidatingWebhookConfiguration VolumeAttachment " +
	"VolumeAttributesClass VolumeSnapshotClass VolumeSnapshotContent "

// maxNodes limits the work for aliases, which may nest.
const maxNodes = 20_000_000

// scanner walks the objects of a chart. It works on nodes, because Helm accepts repeated keys, and decoding does not.
type scanner struct {
	findings
	namespace string
	object    string // kind and name of the current object
	visited   int    // number of nodes
}

// scan examines the YAML documents of a chart that is installed in a namespace.
func scan(text []byte, namespace string) (*findings, error) {
	s := &scanner{namespace: namespace}
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		err := decoder.Decode(&document)
		if err == io.EOF {
			return &s.findings, nil
		}
		if err != nil {
			return nil, err
		}
		for _, object := range document.Content {
			s.scanObject(object, 0)
		}
		if s.visited > maxNodes {
			return nil, fmt.Errorf("they have more than %d values", maxNodes)
		}
	}
}

const maxDepth = 100 // an alias may refer to a node that contains it

func (s *scanner) scanObject(object *yaml.Node, depth int) {
	kind := s.text(object, "kind")
	if items := s.field(object, "items"); items != nil && strings.HasSuffix(kind, "List") && depth < maxDepth {
		for _, item := range items.Content {
			s.scanObject(item, depth+1)
		}
		return
	}
	metadata := s.field(object, "metadata")
	hook := s.text(s.field(metadata, "annotations"), "helm.sh/hook")
	isOwnNamespace := kind == "Namespace" && s.text(metadata, "name") == s.namespace
	if hook == "test" || hook == "test-success" || isOwnNamespace { // the site runs no tests, and creates the namespace
		return
	}
	s.object = kind + " " + s.text(metadata, "name")
	if namespace := s.text(metadata, "namespace"); kind != "" && strings.Contains(clusterKinds, " "+kind+" ") {
		s.rights = append(s.rights, s.object)
	} else if namespace != "" && namespace != s.namespace {
		s.rights = append(s.rights, s.object+" in the namespace "+namespace)
	}
	if kind != "CustomResourceDefinition" && kind != "Secret" && kind != "ConfigMap" {
		s.walk(object, "", 0)
	}
}

// walk visits a node. parent is the key of the nearest field that contains it.
func (s *scanner) walk(n *yaml.Node, parent string, depth int) {
	s.visited++
	n = resolve(n)
	if s.visited > maxNodes || depth > maxDepth {
		return
	}
	if n.Kind != yaml.MappingNode {
		for _, item := range n.Content {
			s.walk(item, parent, depth+1)
		}
		return
	}
	s.examine(n, parent)
	for at := 0; at+1 < len(n.Content); at += 2 {
		key := n.Content[at].Value
		if key == "<<" {
			key = parent
		}
		s.walk(n.Content[at+1], key, depth+1)
	}
}

// examine records what one mapping needs.
func (s *scanner) examine(n *yaml.Node, parent string) {
	image := s.text(n, "image")
	switch parent {
	case "containers", "initContainers", "ephemeralContainers":
	case "volumes":
		image = s.text(s.field(n, "image"), "reference")
		if s.field(n, "hostPath") != nil {
			s.rights = append(s.rights, "hostPath in "+s.object)
		}
	default:
		if strings.ContainsAny(image, ":@") {
			s.mentions = append(s.mentions, image)
		}
		image = ""
	}
	if image != "" {
		s.images = append(s.images, image)
	}
	for _, key := range []string{"hostNetwork", "hostPID", "hostIPC", "privileged"} {
		if (parent == "spec" || parent == "securityContext") && s.text(n, key) == "true" {
			s.rights = append(s.rights, key+" in "+s.object)
		}
	}
}

func resolve(n *yaml.Node) *yaml.Node { return cmp.Or(n.Alias, n) }

// field returns the last value of a key in a mapping, which may be nil. It returns nil for null.
func (s *scanner) field(n *yaml.Node, key string) (value *yaml.Node) {
	if n == nil || resolve(n).Kind != yaml.MappingNode || s.visited > maxNodes {
		return nil
	}
	content := resolve(n).Content
	s.visited += len(content) / 8
	for at := 0; at+1 < len(content); at += 2 {
		if content[at].Value == key {
			value = resolve(content[at+1])
		}
	}
	if value != nil && value.Tag == "!!null" {
		return nil
	}
	return value
}

func (s *scanner) text(n *yaml.Node, key string) string {
	if value := s.field(n, key); value != nil {
		return value.Value
	}
	return ""
}

// warnings returns what the operator must know, given the extra images.
func (f *findings) warnings(extra []string) (list []string) {
	if rights := sorted(f.rights); len(rights) > 0 {
		list = append(list, "the chart needs clusterWide: true, which only an admin can set, because of "+
			display.SomeNames(rights))
	}
	packed := map[registry.Name]bool{}
	for _, text := range slices.Concat(f.images, extra) {
		n, _ := registry.ParseName(text) // Pack reports an invalid name
		packed[n] = true
	}
	for _, text := range sorted(f.mentions) {
		if n, err := registry.ParseName(text); err == nil && !packed[n] {
			list = append(list, fmt.Sprintf("the chart names %s outside of a pod, so it is not packed; "+
				"add it with --image if pods need it", n))
		}
	}
	return list
}

func sorted(list []string) []string { return slices.Compact(slices.Sorted(slices.Values(list))) }
