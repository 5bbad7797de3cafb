package document

import (
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// parseBooleanWord parses the further booleans of YAML 1.1, which netplan and Helm read.
func parseBooleanWord(text string) (value, ok bool) {
	i := slices.Index([]string{"no", "yes", "off", "on", "n", "y"}, strings.ToLower(text))
	return i%2 == 1, i >= 0
}

// convertBooleans makes booleans of those words, where they are values without quotes.
func convertBooleans(n *yaml.Node) {
	if value, ok := parseBooleanWord(n.Value); ok && n.Kind == yaml.ScalarNode && n.Style == 0 {
		n.Tag = "!!bool"
		n.Value = strconv.FormatBool(value)
	}
	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode || i%2 == 1 {
			convertBooleans(child)
		}
	}
}
