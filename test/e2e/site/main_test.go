// Package site holds the scenarios of Roost's own control plane: updates, failover, recovery, alarms and the console.
package site

import (
	"testing"

	"roost/test/e2e"
)

func TestMain(m *testing.M) { e2e.Main(m) }

// site adds the steps of this area to those of the harness.
type site struct{ *e2e.Site }

func start(t *testing.T, scenario string) *site {
	t.Helper()
	return &site{Site: e2e.New(t, scenario)}
}
