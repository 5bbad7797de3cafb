package store

import (
	"roost/appliance/api"
	"roost/appliance/spec"
	"roost/images"
)

// The host and site records hold fields of several managers. Each remains one record, because the previous release
// reads and writes it as a unit. Each manager therefore has a function here that writes its own fields and preserves
// the others. test/rules_test.go lists which package may call which function.

// SetTarget writes the update target of a host and returns its record, or nil if the host does not exist.
func SetTarget(tx *Tx, host string, t api.Target) *api.Host {
	h := Hosts().Get(tx, host)
	if h == nil {
		return nil
	}
	h.Software.Target = t
	Hosts().Put(tx, h)
	return h
}

// Observe writes the status of a host, and its hardware unless that is nil. The stored approval is preserved.
func Observe(tx *Tx, h *api.Host, hardware *api.Inventory) {
	if have := Hosts().Get(tx, h.ID); have != nil {
		h.Approval = have.Approval
	}
	Hosts().Put(tx, h)
	if hardware != nil {
		Inventories().PutAs(tx, h.ID, hardware)
	}
}

// FirstConfig writes the initial configuration of an approved host.
func FirstConfig(tx *Tx, host string, c *spec.Config) { Configs().PutAs(tx, host, c) }

// SetOverrides gives an approved host the overrides of the host that it replaces.
func SetOverrides(tx *Tx, host string, d *spec.Difference) { Differences().PutAs(tx, host, d) }

// Forget removes a host with its hardware and its configuration.
func Forget(tx *Tx, host string) {
	if h := Hosts().Get(tx, host); h != nil && h.Phase != api.Discovered {
		formerHosts().Put(tx, &formerHost{ID: h.ID, Name: h.Name})
	}
	Hosts().Delete(tx, host)
	Inventories().Delete(tx, host)
	Configs().Delete(tx, host)
}

// SetCurrent writes the release for new machines. It returns the site record, or nil if there is none.
func SetCurrent(tx *Tx, release images.Digest) *api.Site {
	return changeSite(tx, func(site *api.Site) { site.Current = release })
}

// SetOperators writes the operators who may use the API.
func SetOperators(tx *Tx, operators map[images.Digest]string) {
	changeSite(tx, func(site *api.Site) { site.Operators = operators })
}

// SetURLs writes the URLs at which the site's controllers serve its API.
func SetURLs(tx *Tx, urls []string) {
	changeSite(tx, func(site *api.Site) { site.Controllers = urls })
}

func changeSite(tx *Tx, change func(*api.Site)) *api.Site {
	site := Sites().Get(tx, "site")
	if site != nil {
		change(site)
		Sites().Put(tx, site)
	}
	return site
}
