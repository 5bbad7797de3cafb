package console

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"roost/appliance/api"
)

const membershipCall = "/v1/site/membership"

// membership returns the site's membership in a fleet, which only the active controller has.
func (p *page) membership() (*api.FleetMembership, error) {
	return get[api.FleetMembership](p, membershipCall)
}

// membershipView is the data of the Hub page.
type membershipView struct {
	*api.FleetMembership
	Charter     api.Charter
	Admission   api.Admission
	Heartbeat   time.Duration
	Permissions []permission
}

type permission struct {
	Name, Effect string
	Granted      bool
}

// Membership returns the site's fleet, the state of its link, and the hub's permissions.
func (p *page) Membership() (*membershipView, error) {
	m, err := p.membership()
	if err != nil {
		return nil, err
	}
	v := &membershipView{FleetMembership: m, Heartbeat: api.HeartbeatInterval(m.HeartbeatSeconds)}
	effects := map[string]string{
		api.AllowUpdate:    "Start a newer signed release, in the site's window",
		api.AllowConfigure: "Deliver signed orders, which change the configuration",
		api.AllowPeople:    "Deliver the fleet's list of people, who become operators",
		api.AllowReach:     "Connect operators to the site",
		api.AllowBackup:    "Store encrypted backups",
	}
	for _, name := range api.HubPermissions() {
		v.Permissions = append(v.Permissions, permission{name, effects[name], m.Allows(name)})
	}
	return v, errors.Join(decode(m.Documents.Charter, &v.Charter), decode(m.Documents.Admission, &v.Admission))
}

// orderView is the state of the site's orders.
type orderView struct {
	Applied  bool
	Settings []string // settings that the applied order names
	api.FleetReport
}

// Order returns the order that the site has applied, and its report, which has the drift and the last delivery.
func (p *page) Order() (*orderView, error) {
	signed, err := get[api.SignedReport](p, membershipCall+"/report")
	if err != nil {
		return nil, err
	}
	var order struct{ Config map[string]any }
	v := &orderView{Applied: signed.Documents.Order != nil}
	err = errors.Join(decode(signed.Documents.Order, &order), json.Unmarshal(signed.Report, &v.FleetReport))
	v.Settings = slices.Sorted(maps.Keys(order.Config))
	return v, err
}

// decode reads a document that the site has verified, if it has one.
func decode(d *api.SignedDocument, into any) error {
	if d == nil {
		return nil
	}
	return json.Unmarshal(d.Document, into)
}
