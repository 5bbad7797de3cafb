package daemon

import (
	"roost/appliance/api"
	"roost/appliance/manager/software"
	"roost/updater"
	"roost/updater/boot"
	"roost/updater/secureboot"
)

// signingKeys connects the update engine to the firmware's keys, and the fetcher to the site's release keys.
func (d *daemon) signingKeys(a *api.Assignment, engine *updater.Updater, f *software.Fetcher) *software.KeyAgent {
	if primary, ok := engine.Boot.(*boot.Partition); ok { // a container has no firmware
		rescue, _ := engine.Rescue.(*boot.Partition)
		engine.SecureBoot = &secureboot.Machine{Variables: variables(d.root, d.boot), Primary: primary, Rescue: rescue}
	}
	agent := &software.KeyAgent{
		Image: f.Keys, Root: a.Root, Files: d.state, Engine: engine, Host: a.Host, Name: a.Name, Log: d.log,
		// d.faults does not exist yet.
		Reconcile: func(source string, list []api.Condition) { d.faults.Reconcile(source, list) },
	}
	agent.Load()
	f.Trusted = agent.Trusted
	return agent
}
