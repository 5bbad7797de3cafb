package hub

import (
	"cmp"
	"errors"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"roost/appliance/api"
	"roost/appliance/hub/database"
)

const maxReceivers = 50

// receiver is a receiver with its secrets and the state of its deliveries.
type receiver struct {
	api.HubReceiver
	Sent map[string]sentAlarm `json:"sent,omitempty"` // active alarms that it was notified of, by ID

	noticed       map[string]time.Time // when the hub first had each alarm that is not sent yet
	sending       bool
	failures      int
	next          time.Time // of the next notification
	nextHeartbeat time.Time
}

// sentAlarm has what the notification that an alarm has cleared needs.
type sentAlarm struct {
	Kind     string       `json:"kind"`
	Severity api.Severity `json:"severity"`
	Entity   string       `json:"entity"`
	Title    string       `json:"title"`
	Raised   time.Time    `json:"raised"`
}

func (h *Hub) receiverRoutes() []*route {
	path := "/v1/receivers/{receiver}"
	routes := []*route{
		on(http.MethodGet, "/v1/receivers", admin, "listReceivers", h.listReceivers),
		on(http.MethodPut, path, admin, "setReceiver", h.setReceiver).audited("set receiver"),
		on(http.MethodDelete, path, admin, "removeReceiver", h.removeReceiver).audited("remove receiver"),
		on(http.MethodPost, path+"/test", admin, "testReceiver", h.testReceiver).audited("test receiver").withoutLock(),
	}
	for _, r := range routes {
		r.allGroups().withKey()
	}
	return routes
}

// refuseLinkLocal keeps receivers away from the metadata service of a cloud. Unlike a site, a hub often has its
// Alertmanager or mail relay on the loopback.
func refuseLinkLocal(address netip.Addr) error {
	if address = address.Unmap(); address.IsLinkLocalUnicast() || address.IsMulticast() || address.IsUnspecified() {
		return errors.New("its address is link-local, multicast or unspecified")
	}
	return nil
}

func (r *receiver) show() api.HubReceiver {
	out := api.HubReceiver{Receiver: *r.Public(), Select: r.Select}
	out.Delivered, out.Problem = r.Delivered, r.Problem
	return out
}

func (h *Hub) listReceivers(c *call, _ *nothing) (*api.HubPage[api.HubReceiver], error) {
	return page(c, slices.Sorted(maps.Keys(h.receivers)), func(name string) api.HubReceiver {
		return h.receivers[name].show()
	})
}

func (h *Hub) findReceiver(c *call) (*receiver, error) {
	name := c.request.PathValue("receiver")
	if r := h.receivers[name]; r != nil {
		return r, nil
	}
	return nil, api.NotFound.Errorf("cannot find receiver %.70q; roost fleet receiver list shows them", name)
}

func (h *Hub) setReceiver(c *call, in *api.HubReceiver) (out api.HubReceiver, err error) {
	r := &receiver{HubReceiver: *in}
	r.Schema, r.Name, r.Added, r.By = 1, c.request.PathValue("receiver"), h.config.Now().UTC(), c.person.Name
	r.Address, r.Delivered, r.PendingSince, r.Problem = "", time.Time{}, time.Time{}, ""
	_, badSelector := api.ParseSelector(r.Select)
	if err := cmp.Or(r.Validate(), r.CheckHeartbeat(), badSelector); err != nil {
		return out, api.Invalid.Wrap(err)
	}
	if have := h.receivers[r.Name]; have != nil {
		r.Sent = have.Sent
	} else if len(h.receivers) >= maxReceivers {
		return out, api.Conflict.Errorf("cannot add receiver %s: there are %d, which is the limit", r.Name,
			maxReceivers)
	}
	record := h.audit(c, "receiver/"+r.Name, r.Type+" at "+r.Public().Address)
	if err := h.db.Write(c.ctx, database.Change{Table: database.Receivers, ID: r.Name, Value: r}, record); err != nil {
		return out, err
	}
	h.receivers[r.Name] = r
	return r.show(), nil
}

func (h *Hub) removeReceiver(c *call, _ *nothing) (out api.HubReceiver, err error) {
	r, err := h.findReceiver(c)
	if err == nil {
		err = h.db.Write(c.ctx, database.Change{Table: database.Receivers, ID: r.Name},
			h.audit(c, "receiver/"+r.Name, ""))
	}
	if err != nil {
		return out, err
	}
	delete(h.receivers, r.Name)
	return r.show(), nil
}

func (h *Hub) testReceiver(c *call, _ *nothing) (out api.HubReceiver, err error) {
	h.mu.Lock()
	r, err := h.findReceiver(c)
	if err != nil {
		h.mu.Unlock()
		return out, err
	}
	to, test, record := r.Receiver, h.notification("test", nil), h.audit(c, "receiver/"+r.Name, "")
	out = r.show()
	h.mu.Unlock()
	if err := h.sender.Send(c.ctx, &to, test); err != nil {
		return out, api.Conflict.Errorf("cannot deliver a notification to receiver %s at %s: %v", to.Name, out.Address,
			err)
	}
	out.Delivered, out.Problem = test.Time, ""
	return out, h.db.Write(c.ctx, record)
}
