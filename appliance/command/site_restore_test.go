package command

import (
	"errors"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"roost/appliance/api"
	"roost/appliance/backup"
)

func TestDryRunFailsForRefusedBackup(t *testing.T) {
	for answer, fails := range map[error]bool{
		api.Conflict.Wrap(backup.ErrLocked):     true,
		api.Invalid.Errorf("it is damaged"):     true,
		api.Denied.Errorf("it needs an admin"):  false,
		api.Busy.Errorf("there is no quorum"):   false,
		errors.New("the site is not reachable"): false,
	} {
		var stderr strings.Builder
		c := &cobra.Command{}
		c.SetErr(&stderr)
		err := printRestorePlan(c, nil, answer)
		if (err != nil) != fails || strings.HasPrefix(stderr.String(), "warning:") == fails {
			t.Errorf("%v: error %v, output %q", answer, err, &stderr)
		}
	}
}
