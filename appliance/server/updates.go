package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/software"
	"roost/appliance/store"
)

func (s *Server) updateRoutes() []route {
	get, post := http.MethodGet, http.MethodPost
	return []route{
		on(get, "/v1/updates", reader, "list updates", page[api.Update](s, store.Updates())).
			reads("after", "limit").watched("update"),
		on(post, "/v1/updates", operator, "start update", submit(s.config.Software.Start)),
		on(get, "/v1/updates/{update}", reader, "show update", s.update),
		on(post, "/v1/updates/{update}/pause", operator, "pause update", act("update", s.config.Software.Pause)),
		on(post, "/v1/updates/{update}/resume", operator, "resume update", act("update", s.config.Software.Resume)),
		on(post, "/v1/updates/{update}/despite", operator, "continue update despite alarms",
			change("update", s.config.Software.Continue)),
		on(post, "/v1/updates/{update}/abort", operator, "abort update", act("update", s.config.Software.Abort)),
	}
}

func (s *Server) update(c *call, _ *nothing) (u *api.Update, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		u, err = software.Find(tx, c.path("update"))
		return err
	})
	return u, err
}
