package control

import (
	"context"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/fault"
)

// conditionOf returns the condition for an error on this host; none if err is nil.
func conditionOf(self *api.Assignment, kind string, err error) []api.Condition {
	if err == nil {
		return nil
	}
	text := self.Name + ": " + strings.ReplaceAll(err.Error(), "\n", "; ")
	return []api.Condition{fault.NewCondition(kind, "host/"+self.Host, map[string]string{"HOST": self.Name}, text)}
}

// conditions returns the faults of the parts of this control plane, for the daemon to report. Those of the boot server
// are among the facts of the active controller.
func (u *Unit) conditions(control *Control, f *followers, now time.Time) (all []api.Condition) {
	self := u.Identity.Assignment
	all = append(u.status.hangs(self.Host, self.Name, now), u.diskConditions()...)
	all = append(all, conditionOf(self, "site-address-lost", f.addresses.Trouble())...)
	all = append(all, conditionOf(self, "site-port-unavailable", f.reach.Trouble())...)
	all = append(all, conditionOf(self, "depot-incomplete", control.mirror.Trouble())...)
	if f.repaired != nil && !f.repaired.Time.After(now) { // else the clock was set back, and the day would last years
		all = append(all, conditionOf(self, "store-rolled-back", dataLoss(f.repaired, now))...)
	}
	return all
}

// diskConditions maintains the store's reserve of disk space, and returns a condition if space is short.
func (u *Unit) diskConditions() []api.Condition {
	return conditionOf(u.Identity.Assignment, "store-disk-full", u.room.look())
}

// UnitConditions returns a condition if the control plane of this machine is not in service.
func UnitConditions(ctx context.Context, machine units, root string, self *api.Assignment) []api.Condition {
	return conditionOf(self, "control-plane-down", Trouble(ctx, machine, root))
}
