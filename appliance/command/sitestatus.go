package command

import (
	"cmp"
	"fmt"
	"io"

	"roost/appliance/api"
)

// printReceivers warns when nobody would learn that something is wrong.
func printReceivers(w io.Writer, status *api.SiteStatus) {
	r := status.Receivers
	if r == nil { // of a release before
		return
	}
	if r.Messages == 0 {
		fmt.Fprintln(w, "\nNobody is told of alarms: add a receiver with roost receiver add.")
	}
	if r.Heartbeats == 0 {
		fmt.Fprintln(w, "\nNobody notices when the whole site is down: add one of type heartbeat with roost receiver add.")
	}
}

// warnOfStale marks the response of a controller without quorum.
func warnOfStale(w io.Writer, site string) {
	fmt.Fprintf(w, "warning: the controller of site %s that answers has no quorum; its data may be stale\n", site)
}

// printControllers shows who controls a site, and what stops when one of them fails.
func printControllers(w io.Writer, status *api.SiteStatus) error {
	if status.Store == nil { // of a release before
		return nil
	}
	if len(status.Store.Members) > 0 {
		t := Table{Head: []string{"CONTROLLER", "STATE", "SERVES AT", "SILENT", "REASON"}}
		for _, m := range status.Store.Members {
			state := cmp.Or(string(m.State), "waits")
			switch {
			case m.Host == status.Store.Active:
				state = "active"
			case m.Witness && m.State == api.Voter:
				state = "witness"
			}
			silent := "-"
			if !m.Silent.IsZero() {
				silent = ago(m.Silent)
			}
			t.Rows = append(t.Rows, []string{m.Name, state, cmp.Or(m.URL, "-"), silent, cmp.Or(m.Reason, "-")})
		}
		fmt.Fprintln(w)
		if err := t.Print(w, "table"); err != nil {
			return err
		}
	}
	fmt.Fprintln(w)
	if status.Stale {
		fmt.Fprintf(w, "The site has no quorum: %s. Switch on a controller that is off, or check its network.\n",
			cmp.Or(status.Store.Reason, "no controller is active"))
	} else if status.Store.Fragile {
		fmt.Fprintf(w, "The next failure of a controller stops changes of the site: %s.\n", status.Store.Reason)
	} else {
		fmt.Fprintln(w, "The site goes on without any one of its controllers.")
	}
	for _, what := range status.Single {
		fmt.Fprintf(w, "Does not fail over: %s.\n", what)
	}
	return nil
}
