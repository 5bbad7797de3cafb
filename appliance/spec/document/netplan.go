package document

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// unitOf returns the unit of a number that netplan also accepts as a duration, or 0 for other fields.
func unitOf(name string) time.Duration {
	switch strings.ToLower(name) {
	case "mii-monitor-interval", "up-delay", "down-delay":
		return time.Millisecond
	case "forward-delay":
		return time.Second
	}
	return 0
}

// convertDuration replaces a duration such as 100ms by the number that its field stores.
func convertDuration(n *yaml.Node, name string) error {
	unit := unitOf(name)
	d, err := time.ParseDuration(n.Value)
	switch {
	case unit == 0 || err != nil:
	case d%unit != 0:
		return fmt.Errorf("line %d: %s is %s; want a multiple of %s", n.Line, name, n.Value, unit)
	default:
		n.Tag = "!!int"
		n.Style = 0
		n.Value = strconv.FormatInt(int64(d/unit), 10)
	}
	return nil
}

// dropAddressOptions replaces netplan's address with options, such as {10.0.0.1/24: {label: a}}, by the address. It
// leaves other nodes unchanged.
func (c *checker) dropAddressOptions(n *yaml.Node) error {
	if n.Kind != yaml.MappingNode || len(n.Content) != 2 || !strings.Contains(n.Content[0].Value, "/") ||
		n.Content[1].Kind != yaml.MappingNode {
		return nil
	}
	address := n.Content[0]
	options := n.Content[1].Content
	for i := 0; i+1 < len(options); i += 2 {
		switch key, value := options[i], options[i+1]; {
		case key.Value == "label":
			c.warnings = append(c.warnings, fmt.Sprintf("line %d: the label of address %s is ignored; remove it",
				key.Line, address.Value))
		case key.Value != "lifetime" || value.Value != "forever":
			return fmt.Errorf("line %d: cannot use %s of address %s: hosts do not support it; write only the address",
				key.Line, key.Value, address.Value)
		}
	}
	*n = *address
	return nil
}
