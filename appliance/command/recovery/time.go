package recovery

import (
	"errors"
	"time"

	"github.com/spf13/cobra"

	"roost/appliance/cli"
)

// AsOfFlag is the name of the flag that selects an earlier state of the backups.
const AsOfFlag = "as-of"

// asOf is the value of that flag. A relative time is resolved once, so all requests of a command have the same.
type asOf struct{ time time.Time }

func (a *asOf) Type() string { return "TIME" }

func (a *asOf) String() string {
	if a.time.IsZero() {
		return ""
	}
	return a.time.Format(time.RFC3339)
}

func (a *asOf) Set(text string) (err error) {
	now := time.Now()
	a.time, err = cli.ParseTime("--"+AsOfFlag, text, now)
	if err == nil && (a.time.IsZero() || a.time.After(now)) {
		return errors.New("want a time in the past, in this computer's time zone")
	}
	return err
}

// DefineAsOf adds the flag that [AsOf] reads.
func DefineAsOf(c *cobra.Command) {
	c.Flags().Var(&asOf{}, AsOfFlag, `use the backups as they were at a time, such as 2h or "2027-01-10 14:30"`)
}

// AsOf returns the time that the user has selected, or zero for the present.
func AsOf(c *cobra.Command) time.Time {
	if flag := c.Flags().Lookup(AsOfFlag); flag != nil {
		return flag.Value.(*asOf).time
	}
	return time.Time{}
}
