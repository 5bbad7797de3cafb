package componenttest

import (
	"fmt"
	"strings"
	"time"

	"roost/appliance/api"
)

// Lines returns conditions as text, one on each line.
func Lines(conditions []api.Condition) string {
	var b strings.Builder
	for _, c := range conditions {
		fmt.Fprintf(&b, "%s %s %s: %s", c.Severity, c.Kind, c.Entity, c.Text)
		if !c.Since.IsZero() {
			fmt.Fprintf(&b, " since %s", c.Since.UTC().Format(time.TimeOnly))
		}
		b.WriteString("\n")
	}
	return b.String()
}
