package config

import (
	"roost/appliance/spec"
	"roost/appliance/store"
)

// Replace stores the configuration of a spare that replaces the only host of a restored site. Its disks for Ceph become
// those of the site, because the former paths may name other disks on this machine.
func Replace(tx *store.Tx, host string, c *spec.Config) {
	putHost(tx, host, c)
	site := store.SiteRevisions().Last(tx)
	if site == nil {
		return
	}
	if next := *site.Config; next.Ceph != nil && c.Ceph != nil {
		next.Ceph = new(*next.Ceph)
		next.Ceph.Disks = c.Ceph.Disks
		site = &spec.SiteRevision{
			Schema: 1, Revision: tx.Revision() + 1, Time: tx.Now(), By: "manager/site",
			Note: "replaces host " + c.Hostname, Config: &next,
		}
		putSite(tx, site)
	}
	put(tx, host, c, c, site.Revision, diff(sharedSettings(site.Config), hostSettings(c)))
}
