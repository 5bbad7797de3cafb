package helm

import (
	"errors"
	"slices"

	"go.yaml.in/yaml/v3"
)

// Manifests stay YAML nodes, because Kubernetes reads scalars such as yes and 0644 by YAML 1.1.

// find returns the node at a path of keys, or nil.
func find(n *yaml.Node, path ...string) *yaml.Node {
	if n == nil || len(path) == 0 {
		return n
	}
	for i := len(n.Content) - 2; n.Kind == yaml.MappingNode && i >= 0; i -= 2 { // the last of equal keys counts
		if n.Content[i].Value == path[0] {
			return find(n.Content[i+1], path[1:]...)
		}
	}
	return nil
}

// text returns the scalar at a path of keys, or "".
func text(n *yaml.Node, path ...string) string {
	if found := find(n, path...); found != nil && found.Kind == yaml.ScalarNode && found.Tag != "!!null" {
		return found.Value
	}
	return ""
}

// set stores a string at a path of keys, and creates the mappings on the way.
func set(n *yaml.Node, value string, path ...string) {
	if len(path) == 0 {
		*n = yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value, Style: yaml.DoubleQuotedStyle}
		return
	}
	if n.Kind != yaml.MappingNode {
		*n = yaml.Node{Kind: yaml.MappingNode}
	}
	child := find(n, path[0])
	if child == nil {
		child = &yaml.Node{}
		n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: path[0]}, child)
	}
	set(child, value, path[1:]...)
}

// Limits of an object after the expansion of its aliases.
const (
	maxNodes = 1 << 20
	maxDepth = 200
)

// expandAliases replaces aliases and merge keys with copies, so that each field has one place.
func expandAliases(object *yaml.Node) error {
	budget := maxNodes
	expanded := expand(object, 0, &budget)
	if budget < 0 {
		return errors.New("it is too large, or an alias contains itself")
	}
	*object = *expanded
	return nil
}

func expand(n *yaml.Node, depth int, budget *int) *yaml.Node {
	*budget--
	if depth > maxDepth {
		*budget = -1
	}
	if *budget < 0 {
		return &yaml.Node{}
	}
	if n.Kind == yaml.AliasNode {
		return expand(n.Alias, depth+1, budget)
	}
	out := &yaml.Node{Kind: n.Kind, Style: n.Style, Tag: n.Tag, Value: n.Value}
	for _, child := range n.Content {
		out.Content = append(out.Content, expand(child, depth+1, budget))
	}
	if out.Kind == yaml.MappingNode {
		resolveMerges(out)
	}
	return out
}

// resolveMerges replaces the merge keys of a mapping with the fields that it does not have itself.
func resolveMerges(n *yaml.Node) {
	var sources []*yaml.Node
	pairs := n.Content
	n.Content = nil
	for pair := range slices.Chunk(pairs, 2) {
		switch {
		case pair[0].Tag != "!!merge":
			n.Content = append(n.Content, pair...)
		case pair[1].Kind == yaml.SequenceNode:
			sources = append(sources, pair[1].Content...)
		default:
			sources = append(sources, pair[1])
		}
	}
	for _, source := range sources {
		for pair := range slices.Chunk(source.Content, 2) {
			if source.Kind == yaml.MappingNode && find(n, pair[0].Value) == nil {
				n.Content = append(n.Content, pair...)
			}
		}
	}
}
