package coordinator

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"roost/appliance/component/ceph/client"
	"roost/appliance/component/ceph/replication"
)

// Ceph marks a down OSD out whether or not the others have room for its data (OSDMonitor::tick), and one full OSD stops
// all writes. The coordinator therefore sets the flag noout on an OSD whose data does not fit.

// nooutKeeper keeps an OSD in the cluster while its data does not fit on the others.
type nooutKeeper struct {
	*Term
	nooutState *string // the OSDs whose flags were last reconciled
}

// nooutKey lists the UUIDs of the OSDs on which Roost has set noout, so that it never clears an operator's flag.
const nooutKey = "roost/noout" // frozen: stored in the cluster

// passNoout reconciles the flags if they, or the OSDs that need one, have changed since it last did.
func (nk *nooutKeeper) passNoout(ctx context.Context) error {
	c := nk.Cache.Cached()
	if c == nil || c.Placement.Total == 0 && c.Placement.Data == 0 { // a new manager has no statistics yet
		return nil
	}
	held, _ := replication.Unrecoverable(nk.Plan, c)
	held = slices.DeleteFunc(held, func(o client.PlacedOSD) bool { return !o.HasNoout() && c.JustStopped(o, nk.Now()) })
	flagged := slices.DeleteFunc(c.Placed(), func(o client.PlacedOSD) bool { return !o.HasNoout() })
	state := fmt.Sprint(client.IDs(held), client.IDs(flagged))
	if state == *nk.nooutState {
		return nil
	}
	*nk.nooutState = ""
	if err := nk.reconcileNoout(ctx, c, held); err != nil {
		return err
	}
	*nk.nooutState = state
	return nil
}

// reconcileNoout clears flags before it deletes their records, and records others before it sets them.
func (nk *nooutKeeper) reconcileNoout(ctx context.Context, c *client.Status, held []client.PlacedOSD) error {
	record, _, err := nk.Client.ReadKey(ctx, nooutKey)
	if err != nil {
		return err
	}
	var commands, setting []client.Command
	var own []string
	for _, o := range c.Placed() {
		needed := client.ContainsOSD(held, o)
		recorded := strings.Contains(record, o.UUID)
		switch {
		case needed && !o.HasNoout():
			own = append(own, o.UUID)
			setting = append(setting, client.SetOSDFlag("noout", client.OSDName(o.ID)))
		case needed && recorded:
			own = append(own, o.UUID)
		case recorded && o.HasNoout():
			commands = append(commands, client.UnsetOSDFlag("noout", client.OSDName(o.ID)))
		}
	}
	if text := strings.Join(own, ","); text == "" && record != "" {
		commands = append(commands, client.RemoveKey(nooutKey))
	} else if text != record {
		commands = append(commands, client.SetKey(nooutKey, text))
	}
	return nk.coordinate(ctx, append(commands, setting...))
}
