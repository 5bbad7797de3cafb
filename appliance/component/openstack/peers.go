package openstack

import (
	"fmt"

	"roost/images"
)

// The certificates of a forgotten host still verify, so libvirt and the relay accept only the common names of the
// site's present hosts. Such a name includes the host's key, because another machine may get its host name.
//
// libvirt configures no such list for QEMU. Rejected: a revocation list, because the site has no record of the serial
// numbers that release 0.4 has issued.

// PeerName returns the common name of a host's certificates.
func PeerName(host string, key images.Digest) string {
	return fmt.Sprintf("%s:%.32s", host, key.Hex())
}
