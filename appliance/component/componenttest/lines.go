package componenttest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"roost/appliance/api"
	"roost/test/scenario"
)

// Lines returns conditions as text, one on each line, and records their kinds as raised. The conditions must come
// from the component under test.
func Lines(t testing.TB, conditions []api.Condition) string {
	t.Helper()
	var b strings.Builder
	for _, c := range conditions {
		scenario.SawAlarm(t, c.Kind)
		fmt.Fprintf(&b, "%s %s %s: %s", c.Severity, c.Kind, c.Entity, c.Text)
		if !c.Since.IsZero() {
			fmt.Fprintf(&b, " since %s", c.Since.UTC().Format(time.TimeOnly))
		}
		b.WriteString("\n")
	}
	return b.String()
}
