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
		on(get, "/v1/updates", reader, "listUpdates", page[api.Update](s, store.Updates())).
			reads("after", "limit").watched("update"),
		on(post, "/v1/updates", operator, "startUpdate", submit(s.config.Software.Start)).
			audited("start update"),
		on(get, "/v1/updates/{update}", reader, "showUpdate", s.update),
		on(post, "/v1/updates/{update}/pause", operator, "pauseUpdate", act("update", s.config.Software.Pause)).
			audited("pause update"),
		on(post, "/v1/updates/{update}/resume", operator, "resumeUpdate", act("update", s.config.Software.Resume)).
			audited("resume update"),
		on(post, "/v1/updates/{update}/despite", operator, "continueUpdateDespiteAlarms",
			change("update", s.config.Software.Continue)).
			audited("continue update despite alarms"),
		on(post, "/v1/updates/{update}/abort", operator, "abortUpdate", act("update", s.config.Software.Abort)).
			audited("abort update"),
		on(post, "/v1/updates/{update}/undo", operator, "undoUpdate", s.undo).audited("undo update"),
	}
}

// undo lets only an admin accept a loss, which is that of a restore.
func (s *Server) undo(c *call, in *api.UndoRequest) (*api.UndoPlan, error) {
	in.AcceptLoss = in.AcceptLoss && c.role == admin
	return s.config.Software.Undo(c.ctx, c.by, c.path("update"), in)
}

func (s *Server) update(c *call, _ *nothing) (u *api.Update, err error) {
	err = s.config.Store.View(c.ctx, func(tx *store.Tx) error {
		u, err = software.Find(tx, c.path("update"))
		return err
	})
	return u, err
}
