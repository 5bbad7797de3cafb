package userfile

import (
	"encoding/json"
	"io"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// WriteYAML encodes a value as YAML, with its JSON field names.
func WriteYAML(w io.Writer, value any) error {
	b, err := json.Marshal(value)
	if err != nil {
		return err
	}
	var node yaml.Node
	if err := yaml.Unmarshal(b, &node); err != nil {
		return err
	}
	plainStyle(&node)
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	return enc.Encode(&node)
}

func plainStyle(n *yaml.Node) {
	if _, isWord := ParseBooleanWord(n.Value); !isWord {
		n.Style &^= yaml.FlowStyle | yaml.DoubleQuotedStyle
	}
	for _, c := range n.Content {
		plainStyle(c)
	}
}

// ParseBooleanWord parses the further booleans of YAML 1.1, which netplan and Helm read.
func ParseBooleanWord(text string) (value, ok bool) {
	i := slices.Index([]string{"no", "yes", "off", "on", "n", "y"}, strings.ToLower(text))
	return i%2 == 1, i >= 0
}
