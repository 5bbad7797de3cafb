package document

import (
	"strconv"

	"go.yaml.in/yaml/v3"

	"roost/images/userfile"
)

// convertBooleans makes booleans of the words of YAML 1.1, where they are values without quotes.
func convertBooleans(n *yaml.Node) {
	if value, ok := userfile.ParseBooleanWord(n.Value); ok && n.Kind == yaml.ScalarNode && n.Style == 0 {
		n.Tag = "!!bool"
		n.Value = strconv.FormatBool(value)
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			convertBooleans(child)
		}
	}
}
