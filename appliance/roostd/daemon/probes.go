package daemon

import (
	"strings"
	"time"

	"roost/appliance/manager/config"
	"roost/appliance/manager/fault/probe"
	"roost/appliance/spec"
)

// probes returns this host's health probes.
func (d *daemon) probes(host string) *probe.Probes {
	p := &probe.Probes{
		Root: d.root, ID: host, Disk: d.boot.Disk, Contained: d.boot.Contained(),
		Config:   func() (*spec.Config, error) { return config.Committed(d.state.Read) },
		Hardware: d.inventory, Units: d.machine, State: d.state, Reconcile: d.faults.Reconcile, Now: time.Now,
		Log: d.log,
	}
	if d.boot.Origin == "disk" {
		p.NextBoot = d.nextBoot
	}
	return p
}

// nextBoot returns the name of the boot option that the firmware would start instead of Roost, or "" if there is none.
func (d *daemon) nextBoot() (string, error) {
	vars := variables(d.root, d.boot)
	started, err := vars.Started()
	if err != nil || started.Partition == "" {
		return "", err
	}
	name, partition, err := vars.Next()
	if err != nil || partition == started.Partition || strings.HasPrefix(name, "Roost") {
		return "", err
	}
	return name, nil
}
