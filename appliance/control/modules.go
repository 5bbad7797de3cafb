package control

import (
	"roost/appliance/backup/data"
	"roost/appliance/component/openstack"
	"roost/appliance/server"
)

// This file is the one place that wires managers into a control plane. The function of a module may use the managers
// that the modules before it have created. [core.Ensure] calls the loops in this order.

// sharedModules returns the modules that both a seed and a controller run.
func (c *core) sharedModules() []module {
	cloud := &openstack.Sessions{Secrets: c.cloudSecrets, Signer: c.config.Authority}
	return []module{
		c.configurationModule(),
		c.hostModule(),
		c.softwareModule(),
		c.bootPolicyModule(),
		c.firewallModule(),
		c.workloadModule(),
		c.inspectionModule(),
		c.vmModule(cloud),
		c.vmImageModule(cloud),
		c.repairModule(),
		c.verificationModule(),
	}
}

// controllerModules returns the modules that only a controller runs. A seed refuses their routes, except those of
// [Seed.seedModules].
func (c *Control) controllerModules() []module {
	return []module{
		{runLocal: c.mirror.Run},
		c.quorumModule(),
		c.placementModule(),
		c.storeShareModule(),
		c.authorityModule(),
		c.faultModule(),
		{run: c.logFailover},
		c.rerouteModule(),
		c.bmcModule(),
		c.upsModule(),
		c.kitModule(),
		{localLoops: []loop{c.watchStore(), c.watchRevocations()}},
		c.backupModule(),
		c.dumpModule(),
		c.groupModule(),
		c.fenceModule(),
		c.migrationModule(),
		c.registryModule(),
		c.applicationModule(),
		c.dataBackupModule(),
		c.diskEncryptionModule(),
		c.secretModule(),
		{run: c.usage.Run, runLocal: c.usage.Replicate},
		c.fleetModule(),
		c.recoveryModule(),
		c.tunnelModule(),
	}
}

// seedModules returns the managers that a seed does not run, but that operators can query there.
func (s *Seed) seedModules() []module {
	return []module{
		s.groupModule().routesOnly(),
		s.fenceModule().routesOnly(),
		s.diskEncryptionModule().routesOnly(),
		{routes: server.DataBackupRoutes(data.New(s.dataConfig()))},
	}
}
