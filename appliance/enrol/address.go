package enrol

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/appliance/store"
)

// checkAddresses refuses a static address of a new host that the site or another host already uses.
func checkAddresses(tx *store.Tx, config *spec.Config, others []*api.Host) error {
	for _, address := range config.UniqueAddresses() {
		owner := ""
		for _, other := range others {
			if c := store.Configs().Get(tx, other.ID); c != nil && c.Has(address.String()) {
				owner = "host " + other.Name
			}
		}
		if site := store.SiteRevisions().Last(tx); site != nil {
			if (&spec.Config{Interfaces: []spec.Interface{{Addresses: site.Config.Addresses}}}).Has(address.String()) {
				owner = "the site"
			}
		}
		if owner != "" {
			return &api.Problem{
				Kind:   api.Conflict,
				Detail: fmt.Sprintf("cannot approve host %s: %s has its address %s", config.Hostname, owner, address),
				Hint:   "restart the machine so that it gets another address, or change the other one",
			}
		}
	}
	return nil
}
