package control

import (
	"context"
	"errors"
	"strings"
	"time"

	"roost/appliance/api"
	"roost/appliance/component/registry"
	"roost/appliance/manager/fault"
)

// conditionOf returns the condition for an error on this host, or none if err is nil.
func conditionOf(self *api.Assignment, kind string, err error) []api.Condition {
	if err == nil {
		return nil
	}
	text := self.Name + ": " + strings.ReplaceAll(err.Error(), "\n", "; ")
	return []api.Condition{fault.NewCondition(kind, "host/"+self.Host, map[string]string{"HOST": self.Name}, text)}
}

// conditions returns the faults of this control plane's parts, which the daemon reports. Faults of the boot server are
// reported by [factCollector] instead.
func (u *Unit) conditions(control *Control, f *services, now time.Time) (all []api.Condition) {
	self := u.Identity.Assignment
	all = append(u.status.hangConditions(self.Host, self.Name, now), u.diskConditions()...)
	all = append(all, conditionOf(self, "site-address-lost", f.addresses.Err())...)
	all = append(all, conditionOf(self, "kubernetes-pool-address-lost", f.addresses.pool.Err())...)
	all = append(all, conditionOf(self, "site-port-unavailable", f.proxy.Err())...)
	all = append(all, conditionOf(self, "depot-incomplete", control.mirror.Err())...)
	all = append(all, conditionOf(self, "registry-full", control.images.Full())...)
	all = append(all, missingImages(self, control.images.Incomplete())...)
	all = append(all, control.bmcs.StandbyConditions(self.Host, self.Name)...)
	if f.repaired != nil && !f.repaired.Time.After(now) { // if the clock was set back, the alarm would last for years
		all = append(all, conditionOf(self, "store-rolled-back", dataLoss(f.repaired, now))...)
	}
	return all
}

// missingImages returns the condition for an incomplete registry. It is major if an image is lost.
func missingImages(self *api.Assignment, err error) []api.Condition {
	conditions := conditionOf(self, "registry-incomplete", err)
	if errors.Is(err, registry.ErrLost) {
		conditions[0].Severity = api.Major
	}
	return conditions
}

// diskConditions maintains the store's disk reserve, and returns a condition if space is low.
func (u *Unit) diskConditions() []api.Condition {
	return conditionOf(u.Identity.Assignment, "store-disk-full", u.reserve.check())
}

// UnitConditions returns a condition if the control plane of this machine is not in service.
func UnitConditions(ctx context.Context, machine units, root string, self *api.Assignment) []api.Condition {
	return conditionOf(self, "control-plane-down", Check(ctx, machine, root))
}
