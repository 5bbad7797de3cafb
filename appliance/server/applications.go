package server

import (
	"net/http"

	"roost/appliance/api"
	"roost/appliance/component/application"
)

// ApplicationRoutes returns the routes of the applications. Their entries belong to the site configuration.
func ApplicationRoutes(m *application.Manager) Routes {
	list := func(c *call, _ *nothing) (*api.Applications, error) { return m.List(c.ctx) }
	show := func(c *call, _ *nothing) (*api.Application, error) { return m.Show(c.ctx, c.path("name")) }
	rollback := func(c *call, in *api.ApplicationRollback) (*api.Application, error) {
		return m.Rollback(c.ctx, c.by, c.path("name"), in)
	}
	retry := func(c *call, _ *nothing) (*api.Application, error) { return m.Retry(c.ctx, c.by, c.path("name")) }
	restore := func(c *call, in *api.ApplicationRestore) (*api.Application, error) {
		return m.Restore(c.ctx, c.by, c.path("name"), in)
	}
	const one = "/v1/applications/{name}"
	return Routes{
		on(http.MethodGet, "/v1/applications", reader, "listApplications", list).activeOnly(),
		on(http.MethodGet, one, reader, "getApplication", show).activeOnly(),
		on(http.MethodPost, one+"/rollback", operator, "rollBackApplication", rollback).
			audited("roll back application"),
		on(http.MethodPost, one+"/retry", operator, "retryApplication", retry).audited("retry application"),
		on(http.MethodPost, one+"/restore", operator, "restoreApplication", restore).audited("restore application"),
	}
}
