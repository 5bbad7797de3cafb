package controlplane

import (
	"fmt"
	"strings"
	"time"

	"roost/appliance/component/openstack"
	"roost/appliance/component/openstack/deployment"
)

const tokenSkew = 24 * time.Hour // hosts wait this much longer, because their clocks may differ from the site's

// fernetFiles returns the files of keystone's key repositories. Token key 0 is staged, and the highest is primary.
func fernetFiles() []string {
	return append(openstack.CredentialKeys(), openstack.TokenKeys+"0", openstack.TokenKeys+"1", openstack.TokenKeys+"2")
}

// checkTokenKeys returns nil if the newest token key is recent.
func checkTokenKeys(p *deployment.Plan, now time.Time) error {
	names := openstack.TokenNames(p.Secrets)
	if len(names) < 3 {
		return fmt.Errorf("this host has only %d token keys", len(names))
	}
	if created := openstack.KeyDate(names[len(names)-1]); now.After(created.Add(openstack.TokenPeriod + tokenSkew)) {
		return fmt.Errorf("the newest token key is from %s and has to be rotated", created.Format(openstack.TokenDay))
	}
	return nil
}

// fernetKey returns the content of one of keystone's key files.
func fernetKey(p *deployment.Plan, file string) string {
	names := openstack.TokenNames(p.Secrets)
	if !strings.HasPrefix(file, openstack.TokenKeys) || len(names) < 3 {
		return p.Secrets[file]
	}
	last := len(names) - 1
	return p.Secrets[map[string]string{openstack.TokenKeys + "0": names[last], openstack.TokenKeys + "1": names[last-2],
		openstack.TokenKeys + "2": names[last-1]}[file]]
}
