package control

import (
	"roost/appliance/component"
	"roost/appliance/component/ceph"
	"roost/appliance/component/kubernetes"
	"roost/appliance/component/openstack"
	"roost/appliance/manager/service/quorum"
	"roost/appliance/trust"
)

// authorities returns the credential authority of each component that this release supports.
func authorities(site *trust.Authority) []component.Authority {
	return []component.Authority{
		kubernetes.Authority{}, ceph.Authority{Signer: site}, openstack.Authority{Signer: site}, quorum.Authority{},
		backupAuthority{},
	}
}
