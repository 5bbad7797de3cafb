package server

import (
	"cmp"
	"net/http"

	"roost/appliance/api"
	"roost/appliance/fault"
	"roost/appliance/host"
	"roost/appliance/store"
)

func (s *Server) hostRoutes() []route {
	get, post, put, del := http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete
	configs, hosts := s.config.Configs, s.config.Host
	return []route{
		on(get, "/v1/hosts", reader, "list hosts", s.hosts).reads("after", "limit").
			watched("host"),
		on(get, "/v1/hosts/{host}", reader, "show host", s.host),
		on(get, "/v1/hosts/{host}/health", reader, "show health of host", s.health),
		on(get, "/v1/hosts/{host}/inventory", reader, "show hardware of host", s.inventory).watched("inventory"),
		on(get, "/v1/hosts/{host}/config", reader, "show configuration of host", show("host", configs.Show)),
		on(put, "/v1/hosts/{host}/config", operator, "configure host", s.configureHost).reads("force").
			atMost(siteConfigLimit),
		on(post, "/v1/hosts/{host}/config/follow", operator, "let host follow its site", s.followSite),
		on(post, "/v1/hosts/{host}/approve", operator, "approve host", change("host", s.config.Enrol.Approve)),
		on(get, "/v1/hosts/{host}/authority", admin, "show the authority that a machine asks for as a controller",
			show("host", s.config.Enrol.AuthorityRequest)),
		on(post, "/v1/hosts/{host}/rollback", operator, "roll back host", s.rollBackHost).reads("force"),
		on(post, "/v1/hosts/{host}/restart", operator, "restart host", s.restartHost).reads("force"),
		on(post, "/v1/hosts/{host}/lock", operator, "lock host", change("host", hosts.Lock)),
		on(post, "/v1/hosts/{host}/unlock", operator, "unlock host", change("host", hosts.Unlock)),
		on(post, "/v1/hosts/{host}/shutdown", operator, "shut down host", change("host", hosts.Shutdown)),
		on(post, "/v1/hosts/{host}/clear", operator, "clear failures of host", s.clear),
		on(del, "/v1/hosts/{host}", operator, "forget host", s.forget),
	}
}

func (s *Server) hosts(c *call, in *nothing) (*api.List[*api.Host], error) {
	out, err := page[api.Host](s, store.Hosts())(c, in)
	if err != nil {
		return nil, err
	}
	return out, s.annotate(c, out.Items)
}

func (s *Server) host(c *call, _ *nothing) (*api.Host, error) {
	one := make([]*api.Host, 1)
	err := s.config.Store.View(c.ctx, func(tx *store.Tx) (err error) {
		one[0], err = store.FindHost(tx, c.path("host"))
		return err
	})
	if err == nil {
		err = s.annotate(c, one)
	}
	return one[0], err
}

// annotate replaces hosts with copies that mark the active controller. A host whose state needs no reason gets that of
// its most severe alarm.
func (s *Server) annotate(c *call, hosts []*api.Host) error {
	active, err := s.config.Store.Active(c.ctx)
	if err != nil {
		return err
	}
	return s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		if s.config.Store.Stale(c.ctx) { // it names the controller that was active before quorum was lost
			active = nil
		}
		reasons := fault.Reasons(tx)
		for i, h := range hosts {
			copied := *h
			copied.Reason, copied.Active = cmp.Or(h.Reason, reasons[h.ID]), active != nil && active.Host == h.ID
			hosts[i] = &copied
		}
		return nil
	})
}

func (s *Server) health(c *call, _ *nothing) (out *api.Health, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, c.path("host"))
		if err != nil {
			return err
		}
		alarms, _ := fault.List{All: true, Entity: "host/" + h.ID}.Page(tx, "", 0)
		out = host.Health(h, alarms)
		return nil
	})
	return out, err
}

func (s *Server) inventory(c *call, _ *nothing) (i *api.Inventory, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		h, err := store.FindHost(tx, c.path("host"))
		if err != nil {
			return err
		}
		if i = store.Inventories().Get(tx, h.ID); i == nil {
			return api.NotFound.Errorf("cannot show hardware of host %s: it has not reported any", h.Name)
		}
		return nil
	})
	return i, err
}

func (s *Server) clear(c *call, in *choice) (*api.Host, error) {
	return s.config.Software.Clear(c.ctx, c.by, c.path("host"), in.Release)
}

func (s *Server) forget(c *call, _ *nothing) (nothing, error) {
	return nothing{}, s.config.Enrol.Forget(c.ctx, c.by, c.path("host"))
}
