package hub

import (
	"fmt"

	"roost/appliance/api"
	"roost/appliance/fleet/charter"
	"roost/appliance/hub/packing"
)

// verifiedOrder is an order that was valid for its site when it arrived.
type verifiedOrder struct {
	*order
	name, group string // name and group of the site at that time
	ifBegun     bool   // see [api.UploadedOrder]
}

// verifiedOrders holds the orders of one request.
type verifiedOrders struct {
	orders map[string]verifiedOrder // orders by site ID
	parts  packing.Parts            // see [newOrder]
}

func newVerifiedOrders(parts packing.Parts) verifiedOrders {
	return verifiedOrders{orders: map[string]verifiedOrder{}, parts: parts}
}

// addressee is an [api.SiteOrder] without its large fields, which decoding would copy.
type addressee struct {
	Site string `json:"site"`
}

// verifyOrder checks an order as its site will, and adds it to a set. It holds the lock only briefly.
func (h *Hub) verifyOrder(c *call, set verifiedOrders, signed *api.SignedDocument, ifBegun bool) error {
	id := charter.Content[addressee](signed).Site
	h.mu.Lock()
	f := h.fleet
	s := h.sites[id]
	admission := &api.Admission{Site: id}
	last := api.DocumentVersion{}
	if s != nil {
		admission.Name = s.name
		admission.Group = s.group
		last = s.Order.version()
	}
	h.mu.Unlock()
	if s == nil || !c.person.Covers(admission.Group) || signed.Key != c.person.Key || set.orders[id].order != nil {
		return errForeignOrder()
	}
	o, _, err := f.Order(signed, admission, last)
	if err == nil {
		err = checkSerial(o.Version, h.config.Now())
	}
	if err == nil && len(signed.Document) > packing.MaxDocument {
		err = fmt.Errorf("its order is larger than %d bytes", packing.MaxDocument)
	}
	if err != nil {
		return api.Invalid.Errorf("cannot start campaign for site %s: %v", admission.Name, err)
	}
	packed := newOrder(signed, o.Version, set.parts)
	set.orders[id] = verifiedOrder{order: packed, name: admission.Name, group: admission.Group, ifBegun: ifBegun}
	return nil
}

// checkCurrent repeats the checks whose result may have changed since an order arrived. s is nil for a removed site.
func (o verifiedOrder) checkCurrent(p *api.Person, s *site) error {
	if s == nil || !p.Covers(s.group) {
		return errForeignOrder()
	}
	if s.name != o.name || s.group != o.group || o.Version.Compare(s.Order.version()) <= 0 {
		problem := api.Conflict.Errorf("cannot start campaign: site %s has got another name, group or order meanwhile",
			s.name)
		problem.Hint = "repeat roost fleet apply"
		return problem
	}
	return nil
}

func errForeignOrder() error {
	return api.Denied.Errorf("cannot start campaign: want orders that you have signed, one for each site, " +
		"and only for sites of your groups")
}
